package e2e

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
)

// The service has one replica, a volume and no health check, as most published Compose files do.
func TestBrokenSiteWithoutVisitorsIsRolledBack(t *testing.T) {
	c := calm(t)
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
