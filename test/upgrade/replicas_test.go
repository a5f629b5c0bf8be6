//go:build upgrades

package upgrade

import (
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// members has replicas with a volume each, and three services that look like a quorum group.
const members = `x-member: &member
  image: %[1]s/app:v1
  environment: {PEERS: "one,two,three"}
  deploy: {update_config: {monitor: 0s}}
services:
  db:
    image: %[1]s/app:v1
    volumes: ["data:/data"]
    deploy: {replicas: 3, update_config: {monitor: 0s}}
  one: {<<: *member, volumes: ["one:/data"]}
  two: {<<: *member, volumes: ["two:/data"]}
  three: {<<: *member, volumes: ["three:/data"]}
volumes: {data: %[2]s, one: {}, two: {}, three: {}}
`

// pair has two stateless replicas.
const pair = `services:
  web:
    image: %s/app:v1
    deploy: {replicas: 2, update_config: {monitor: 0s}}
`

// idle changes a stack's revision, and none of its containers.
const idle = `  idle: {image: %s/app:v1, deploy: {replicas: 0}}
`

// templatesLevel is the data level of the first release that has templates in volume names.
const templatesLevel = 14

// replica is a container as the kernel reports it.
type replica struct{ node, process string }

func (r replica) dataFile() string {
	pid, _, _ := strings.Cut(r.process, ":")
	return filepath.Join("/proc", pid, "root/data/owner")
}

func TestUpgradeMovesNoReplicaAndAdoptsTheirVolumes(t *testing.T) {
	for release := range strings.FieldsSeq(*releases) {
		t.Run(filepath.Base(release), func(t *testing.T) {
			c := newCluster(t, release, 1)
			stateful := c.deployReplicas()
			before := c.replicas("members-", "packed-", "pair-")

			c.install(filepath.Dir(shared.Bin))
			c.run("upgrade")
			c.expectThisBuild()

			// By the time that one pair has separated, the other has had the same opportunity.
			c.deploy("control", fmt.Sprintf(pair+idle, c.Registry, c.Registry))
			c.expectApart("control-")
			c.deployCanary()
			if after := c.replicas("members-", "packed-", "pair-"); !maps.Equal(after, before) {
				t.Fatalf("the replicas are %v, want the same as before the upgrade: %v", after, before)
			}
			c.deploy("pair", fmt.Sprintf(pair+idle, c.Registry, c.Registry))
			c.expectApart("pair-")

			for _, stack := range stateful {
				c.expectOwnDataAfterScaling(stack)
			}
		})
	}
}

// deployReplicas deploys members across the nodes, and the other stacks on n1 while the other nodes
// are paused. Each replica with a volume stores its name there. It returns the stacks that have such replicas.
func (c *cluster) deployReplicas() (stateful []string) {
	perSlot, volume := c.level() >= templatesLevel, "{}"
	if perSlot {
		volume = `{name: "data-{{.Task.Slot}}"}`
	}
	c.deploy("members", fmt.Sprintf(members, c.Registry, volume))
	c.expectApart("members-db-")
	stateful = []string{"members"}

	c.run("node", "pause", "n2", "n3")
	c.deploy("pair", fmt.Sprintf(pair, c.Registry))
	c.deploy("control", fmt.Sprintf(pair, c.Registry))
	if perSlot { // otherwise, replicas on one node would share their files
		c.deploy("packed", fmt.Sprintf(members, c.Registry, volume))
		stateful = append(stateful, "packed")
	}
	for name, r := range c.replicas("pair-", "control-", "packed-") {
		if r.node != "n1" {
			c.t.Fatalf("%s runs on %s, which was paused", name, r.node)
		}
	}
	c.run("node", "activate", "n2", "n3")
	if c.level() >= swarm.ReplicaLevel { // such a release separates stateless replicas itself
		c.expectApart("pair-")
		c.expectApart("control-")
	}
	for name, r := range c.replicas("members-", "packed-") {
		must(c.t, os.WriteFile(r.dataFile(), []byte(name), 0o644))
	}
	return stateful
}

func (c *cluster) deploy(stack, file string) {
	c.t.Helper()
	must(c.t, c.repo.Write(map[string]string{stack + "/compose.yaml": file}))
	commit, err := c.repo.Push("deploy " + stack)
	must(c.t, err)
	c.run("status", "--wait", "--revision", commit, "--timeout", "3m")
}

// replicas returns the containers whose names have one of the prefixes, by STACK-SERVICE-SLOT.
func (c *cluster) replicas(prefixes ...string) map[string]replica {
	all, err := c.Containers()
	must(c.t, err)
	found := make(map[string]replica)
	for h, processes := range all {
		for _, p := range processes {
			if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(p.Hostname, prefix) }) {
				name := p.Hostname[:strings.LastIndex(p.Hostname, "-")]
				if _, moving := found[name]; moving { // both containers count, so that expectApart waits
					name = p.Hostname
				}
				found[name] = replica{h.Name, p.ID}
			}
		}
	}
	return found
}

func (c *cluster) expectApart(prefix string) {
	c.t.Helper()
	c.eventually("the replicas "+prefix+"* run on different nodes", func() error {
		replicas, nodes := c.replicas(prefix), make(map[string]bool)
		for _, r := range replicas {
			nodes[r.node] = true
		}
		if len(replicas) < 2 || len(nodes) < len(replicas) {
			return fmt.Errorf("they are %v", replicas)
		}
		return nil
	})
}

// expectOwnDataAfterScaling scales a stack's db to 0, which deletes its task history, and back.
func (c *cluster) expectOwnDataAfterScaling(stack string) {
	for _, count := range []int{0, 3} {
		c.run("scale", fmt.Sprintf("%s/db=%d", stack, count), "--yes", "--wait")
		c.eventually(fmt.Sprintf("%s/db has %d replicas", stack, count), func() error {
			if replicas := c.replicas(stack + "-db-"); len(replicas) != count {
				return fmt.Errorf("it has %v", replicas)
			}
			return nil
		})
	}
	for name, r := range c.replicas(stack + "-") {
		if owner, err := os.ReadFile(r.dataFile()); string(owner) != name {
			c.t.Errorf("%s on %s has the data of %q (%v)", name, r.node, owner, err)
		}
	}
}
