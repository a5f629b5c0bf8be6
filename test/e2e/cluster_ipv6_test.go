package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
)

// TestContainersOnDifferentNodesMeetByIPv6 asks a service with a replica on each
// of three nodes, from a container on a fourth.
func TestContainersOnDifferentNodesMeetByIPv6(t *testing.T) {
	c := calm(t)
	leader, last := c.leader(), c.Hosts[4]
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %[1]s/app:v1
    stop_grace_period: 1s
    networks: [front]
    deploy: {replicas: 3, update_config: {monitor: 0s}, placement: {max_replicas_per_node: 1, constraints: ["node.hostname!=%[2]s"]}}
  caller:
    image: %[1]s/app:v1
    stop_grace_period: 1s
    networks: [front]
    deploy: {update_config: {monitor: 0s}, placement: {constraints: ["node.hostname==%[2]s"]}}
networks:
  front: {enable_ipv6: true} # not the default one, which later tests have without
`, c.Registry, last.Name)}))
	commit, err := c.repo.Push("shop: begin")
	must(t, err)
	c.on(leader, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")

	in := func(args ...string) string {
		return c.on(leader, 0, append([]string{"exec", "shop/caller", "--", "/app"}, args...)...)
	}
	addresses := func(name string) []string {
		return slices.DeleteFunc(strings.Fields(in("lookup", name)), func(a string) bool { return !strings.Contains(a, ":") })
	}
	ask := func(address string) string {
		var exit int
		response := onceItListens(t, func() (output string) {
			output, exit = leader.Run(t.Context(), "exec", "shop/caller", "--", "/app", "get", "http://"+net.JoinHostPort(address, "8080")+"/")
			return output
		})
		if exit != 0 {
			t.Fatalf("request to %s: exit %d\n%s", address, exit, response)
		}
		return response
	}
	replicas, virtual := addresses("tasks.web"), addresses("web")
	if len(replicas) != 3 || len(virtual) != 1 {
		t.Fatalf("tasks.web has the IPv6 addresses %v, web %v", replicas, virtual)
	}
	said := map[string]bool{}
	for _, address := range replicas {
		said[ask(address)] = true
	}
	if len(said) != 3 {
		t.Errorf("three addresses answer %v", said)
	}
	for range 6 {
		delete(said, ask(virtual[0]))
	}
	if len(said) > 0 {
		t.Errorf("the virtual address never leads to %v", said)
	}
	inspected := c.on(leader, 0, "network", "inspect", "shop/front")
	for _, address := range append(replicas, virtual...) {
		if !strings.Contains(inspected, ", "+address) {
			t.Errorf("%s is not in\n%s", address, inspected)
		}
	}
}
