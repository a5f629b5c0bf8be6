package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestAnEncryptedNetworkGoesOnWhileKeysAreRenewedAndADaemonRestarts asks a
// service on the last host through the others.
func TestAnEncryptedNetworkGoesOnWhileKeysAreRenewedAndADaemonRestarts(t *testing.T) {
	c := calm(t)
	const port = 8085
	leader, through, last := c.leader(), c.Hosts[3], c.Hosts[4]
	must(t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    ports: ["%d:8080"]
    stop_grace_period: 1s
    deploy: {replicas: 2, update_config: {monitor: 0s}, placement: {constraints: ["node.hostname==%s"]}}
networks:
  default:
    driver_opts: {encrypted: ""}
`, c.Registry, port, last.Name)}))
	commit, err := c.repo.Push("shop: begin")
	must(t, err)
	c.on(leader, 0, "status", "--wait", "--revision", commit, "--timeout", "90s")

	url := func(h *lab.Host) string { return fmt.Sprintf("http://%s:%d/", h.Address, port) }
	for _, h := range c.Hosts {
		c.until(h.Name+" and "+last.Name+" have greeted each other", func() bool { // takes 5 s where both begin at once
			_, err := lab.Get(t.Context(), c.Client(), url(h))
			return err == nil
		})
	}

	visits := c.Visit(t.Context(), port)
	c.until("no node has older keys, and new ones are asked for", func() bool {
		_, exit := leader.Run(t.Context(), "cluster", "rotate-keys")
		return exit == 0
	})
	c.until("the last host answers by old keys and by new ones", func() bool {
		said, exit := leader.Run(t.Context(), "node", "inspect", through.Name)
		return exit == 0 && strings.Contains(said, last.Address+":23770 ") && strings.Contains(said, last.Address+":23771 ") && !strings.Contains(said, "never")
	})
	if answered, failed, first := visits.Leave(); failed > 0 || answered == 0 {
		t.Errorf("while keys were renewed %d requests failed and %d were answered: %v", failed, answered, first)
	}

	for what, stop := range map[string]func(){"stopped": through.Stop, "killed": through.Kill} {
		began := time.Now()
		stop()
		must(t, through.StartDaemon(t.Context()))
		c.until(through.Name+" forwards requests again after its daemon was "+what, func() bool { return c.responds(through, port) })
		t.Logf("%s and started: a request came through after %s", what, time.Since(began).Round(time.Millisecond))
	}
}
