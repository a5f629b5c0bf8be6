package e2e

import (
	"fmt"
	"net"
	"strconv"
	"strings"
	"testing"
)

// servingCluster returns a manager and a worker of the test's own. On the shared hosts, its volumes would keep a
// later test's node from leaving.
func servingCluster(t *testing.T) *cluster {
	onHosts.take(t)
	c := ownCluster(t, 2)
	must(t, c.startWith(1))
	c.until("both nodes are ready", c.allReady)
	return c
}

// The service has one replica, a volume and no health check, as most published Compose files do.
func TestBrokenSiteWithoutVisitorsIsRolledBack(t *testing.T) {
	c := servingCluster(t)
	deploy := func(exit int, version string, failEvery, port int) string {
		t.Helper()
		must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    environment: {APP_VERSION: %s, APP_FAIL_EVERY: "%d"}
    volumes: ["data:/data"]
    deploy: {update_config: {monitor: 0s}, rollback_config: {monitor: 0s}}
    x-gitswarm: {http: %s}
volumes: {data: {}}
`, c.Registry, version, failEvery, strings.ReplaceAll(catchAllRoute, "8080", strconv.Itoa(port)))}))
		commit, err := c.repo.Push("web: " + version)
		must(t, err)
		return c.on(c.leader(), exit, "status", "--wait", "--revision", commit, "--timeout", "3m")
	}
	deploy(0, "good", 0, 8080)
	expect(t, "a wrong port", deploy(2, "good", 0, 8081), "port 8081 refuses connections")
	expect(t, "a broken release", deploy(2, "bad", 1, 8080), "returns 500, against 200 before the change")
	c.until("every node serves the good release", func() bool { return c.responsesFrom("good", 20) == 20 })
}

// Many servers come with a web server that already has both ports.
func TestSiteIsNotHealthyWhileAnotherProgramHasTheProxyPorts(t *testing.T) {
	c := servingCluster(t)
	var listeners []net.Listener
	for _, h := range c.Hosts {
		for _, address := range []string{":80", ":443"} {
			must(t, h.Within(func() error {
				listener, err := new(net.ListenConfig).Listen(t.Context(), "tcp", address)
				if err == nil {
					listeners = append(listeners, listener)
					t.Cleanup(func() { _ = listener.Close() })
				}
				return err
			}))
		}
	}
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    environment: {APP_VERSION: good}
    x-gitswarm: {http: %s}
`, c.Registry, catchAllRoute)}))
	commit, err := c.repo.Push("web: add a route")
	must(t, err)
	c.on(c.leader(), 0, "source", "sync", sourceID.FindString(c.on(c.leader(), 0, "source", "ls")))
	c.untilPrints(c.leader(), "degraded", "status")
	wait := []string{"status", "--wait", "--revision", commit, "--timeout", "3m"}
	expect(t, "the wait", c.on(c.leader(), 2, wait...), "no node serves the routes of web")

	for _, listener := range listeners {
		must(t, listener.Close())
	}
	c.on(c.leader(), 0, wait...)
	c.until("every node serves the site", func() bool { return c.responsesFrom("good", 20) == 20 })
}

func TestDomainStaysWithItsStackWhileTheNextOneReturnsErrors(t *testing.T) {
	c := servingCluster(t)
	site := func(version string, failEvery int, route string) string {
		return fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    environment: {APP_VERSION: %s, APP_FAIL_EVERY: "%d"}
    deploy: {update_config: {monitor: 0s}, rollback_config: {monitor: 0s}}
    x-gitswarm: {progress_deadline: 20s%s}
`, c.Registry, version, failEvery, route)
	}
	const route = ", http: " + catchAllRoute
	push := func(exit int, shop, next string) string {
		t.Helper()
		must(t, c.repo.Write(map[string]string{"shop/compose.yaml": shop, "next/compose.yaml": next}))
		commit, err := c.repo.Push("move the domain")
		must(t, err)
		return c.on(c.leader(), exit, "status", "next", "--wait", "--revision", commit, "--timeout", "3m")
	}
	push(0, site("old", 0, route), site("unused", 0, ""))
	c.until("the old site serves", func() bool { return c.responsesFrom("old", 20) == 20 })

	expect(t, "a broken receiver", push(2, site("old", 0, ""), site("bad", 1, route)), "returns 500, against 200 before the change")
	if n := c.responsesFrom("old", 20); n != 20 {
		t.Errorf("the old site served %d of 20 requests", n)
	}
	push(0, site("old", 0, ""), site("new", 0, route))
	c.until("the new site serves", func() bool { return c.responsesFrom("new", 20) == 20 })
}
