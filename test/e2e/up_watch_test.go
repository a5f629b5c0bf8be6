//go:build workflows

package e2e

import (
	"strings"
	"testing"
)

func TestWorkflowUpWatchContinuesAfterARefusedVariable(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"site/compose.yaml": "services: {web: {image: REGISTRY/base:1, ports: ['8080:8080'], env_file: .env}}",
		"site/.env":         "APP_VERSION=" + strings.Repeat("x", 65<<10),
	})
	w.sh(0, "cd site; gitswarm up --watch >../log 2>&1 & echo $! >../pid")
	w.waitForOutput(w.host, "cat log", "larger than 64 KiB")
	w.save(map[string]string{"site/.env": "APP_VERSION=corrected"})
	w.waitForOutput(w.host, "curl -sS localhost:8080", "corrected")
	w.sh(0, "kill $(cat pid); gitswarm down -p site")
}
