package e2e

import (
	"crypto/rand"
	"strings"
	"testing"
)

// TestResultArrivesWhileInputIsStillBeingSent uses every manager and every replica, so that the
// streams are forwarded and relayed in all possible ways.
func TestResultArrivesWhileInputIsStillBeingSent(t *testing.T) {
	c := calm(t)
	c.deploy(5, "", "")
	for _, manager := range c.Hosts[:managers] {
		for _, replica := range []string{"shop/web.1", "shop/web.2", "shop/web.3", "shop/web.4", "shop/web.5"} {
			for range times(t, "GITSWARM_SOAK_EARLY_EXITS", 2) {
				output, exit := manager.RunWith(t.Context(), rand.Reader, "exec", "-i", replica, "--", "/app", "cat", "/missing")
				if exit != 1 || !strings.Contains(output, "no such file") || strings.Contains(output, "gitswarm:") {
					t.Errorf("exec in %s through %s: exit %d: %s", replica, manager.Name, exit, output)
				}
				output, _ = manager.RunWith(t.Context(), rand.Reader, "cp", "-", replica+":/missing/dir")
				if !strings.Contains(output, "no such file") {
					t.Errorf("cp to %s through %s: %s", replica, manager.Name, output)
				}
			}
		}
	}
}
