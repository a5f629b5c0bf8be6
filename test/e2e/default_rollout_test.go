package e2e

import (
	"fmt"
	"strings"
	"testing"
)

// The file has no x-gitswarm, deploy or healthcheck.
func TestPlainComposeFileLosesNoRequestInGoodOrBadReleases(t *testing.T) {
	port := freePorts(t, 1)[0]
	release := func(tag, startup string) map[string]string {
		return map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: REGISTRY/app:%s
    ports: ["%d:8080"]
    environment: {APP_SLOW_START: %s}
`, tag, port, startup)}
	}
	w := settled(t, release("v1", "0s"))
	visits := w.Visit(t.Context(), port)

	w.wait(w.push(release("v2", "3s")), 0)
	serving := w.healthy("shop/web")
	expect(t, "a release that exits", w.wait(w.push(release("exits-at-once", "24h")), 2), "exited 7")
	w.push(release("v3", "24h"))
	w.until("the rollout names the closed port", func() bool {
		return strings.Contains(w.run(0, "status", "shop", "-o", "json"), `"web.1 is not listening on port 8080"`)
	})

	if kept(serving, w.healthy("shop/web")) != 1 {
		t.Error("a bad release replaced the replica that served")
	}
	if answered, failed, first := visits.Leave(); failed > 0 || answered < 10 {
		t.Errorf("%d requests were answered, %d failed; the first: %v", answered, failed, first)
	}
}
