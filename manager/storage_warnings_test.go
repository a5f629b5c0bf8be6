package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// stackOfServices builds a Compose file from services given as "name: keys" or "name: keys | deploy
// keys".
func stackOfServices(volumes string, services ...string) string {
	text := "services:\n"
	for _, service := range services {
		name, keys, _ := strings.Cut(service, ": ")
		keys, deploy, _ := strings.Cut(keys, " | ")
		text += "  " + name + ": {image: REGISTRY/web:1, " + keys + ", deploy: {update_config: {monitor: 0s}, " + deploy + "}}\n"
	}
	return text + "volumes: {" + volumes + "}\n"
}

func (s *site) hasWarning(stack swarm.StackName, text string) bool {
	return slices.ContainsFunc(s.record(stack).Warnings, func(f swarm.Finding) bool { return strings.Contains(f.Text, text) })
}

func TestCoMountedVolumesAreCreatedOnOneNode(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("w1", "w2")
	chain := []string{"a: volumes: ['va:/a']", "b: volumes: ['vb:/b']", "c: volumes: ['vc:/c']", "d: volumes: ['va:/a', 'vb:/b']", "e: volumes: ['vb:/b', 'vc:/c']"}
	const abc = "va: {}, vb: {}, vc: {}"
	s.push(map[string]string{
		"chain/compose.yaml": stackOfServices(abc, chain...),
		"waves/compose.yaml": stackOfServices(abc, "a: volumes: ['va:/a']", "b: volumes: ['vb:/b'], depends_on: [a]", "c: volumes: ['va:/a', 'vb:/b'], depends_on: [b]"),
		"bound/compose.yaml": stackOfServices(abc, append(chain[:4:4], chain[4]+" | placement: {constraints: [node.hostname==w2]}")...),
		"grown/compose.yaml": stackOfServices(abc, chain[0]),
		"loose/compose.yaml": stackOfServices(abc, "a: volumes: ['va:/a'] | placement: {constraints: [node.hostname==w1]}", "b: volumes: ['vb:/b'] | placement: {constraints: [node.hostname==w2]}"),
	})
	s.healthy("grown")
	s.push(map[string]string{"grown/compose.yaml": stackOfServices(abc, chain...)})
	s.synced()
	for stack, nodes := range map[swarm.StackName]int{"chain": 1, "waves": 1, "bound": 1, "grown": 1, "loose": 2} {
		s.healthy(stack)
		if on := replicas(s.config.Store.View(), stack); len(on) != nodes {
			t.Errorf("%s runs on %v", stack, on)
		}
	}
}

func TestSharedHostPathColocatesOrWarns(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("w1", "w2")
	s.push(map[string]string{
		"near/compose.yaml": stackOfServices("", "a: volumes: ['/srv/media:/m:ro']", "b: volumes: ['/srv/media/new:/n']", "c: volumes: ['/srv/media/old:/o'], depends_on: [a]"),
		"temp/compose.yaml": stackOfServices("", "a: volumes: ['/tmp/up:/u']", "b: volumes: ['/tmp/up:/u'] | replicas: 3"),
		"many/compose.yaml": stackOfServices("", "a: volumes: ['/srv/up:/u']", "b: volumes: ['/srv/up:/u:ro'] | replicas: 3"),
		"away/compose.yaml": stackOfServices("", "a: volumes: ['/srv/x:/u'] | placement: {constraints: [node.hostname==w1]}", "b: volumes: ['/srv/x:/u'] | placement: {constraints: [node.hostname==w2]}"),
		"none/compose.yaml": stackOfServices("", "a: volumes: ['/srv/up:/u']", "b: volumes: ['/srv/up2:/u'] | replicas: 3"),
	})
	for stack, warned := range map[swarm.StackName]bool{"near": false, "many": false, "temp": true, "away": true, "none": false} {
		if s.healthy(stack); s.hasWarning(stack, "share the host path") != warned {
			t.Errorf("%s has warnings %+v", stack, s.record(stack).Warnings)
		}
	}
	for _, stack := range []swarm.StackName{"near", "many"} {
		if on := replicas(s.config.Store.View(), stack); len(on) != 1 {
			t.Errorf("%s runs on %v, want one node", stack, on)
		}
	}
}

func TestReplicasThatStartEmptyAreWarnedOf(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.join("w1")
	file := func(deploy string) map[string]string {
		return map[string]string{"shop/compose.yaml": stackOfServices("va: {}, vb: {}",
			"db: volumes: ['va:/a'] | placement: {max_replicas_per_node: 1}, "+deploy, "web: volumes: ['vb:/b'] | "+deploy)}
	}
	s.push(file("replicas: 1"))
	s.healthy("shop")
	s.push(file("replicas: 2"))
	s.synced()
	if !s.hasWarning("shop", "each replica of db") || s.hasWarning("shop", "web") {
		t.Errorf("warnings = %+v, want one for db only", s.record("shop").Warnings)
	}
}
