//go:build workflows

package e2e

import "testing"

func TestWorkflowUpSurvivesACrashAndReportsADown(t *testing.T) {
	w := newWorkstation(t, 1)
	must(t, w.PushBase(t.Context(), "base:1"))
	w.save(map[string]string{
		"site/compose.yaml": "services: {web: {image: REGISTRY/base:1, ports: ['8080:8080'], env_file: .env}}",
		"site/.env":         "APP_VERSION=one\n",
		"slow/compose.yaml": "services: {web: {image: REGISTRY/base:1, healthcheck: {test: 'false', start_period: 1h}}}",
	})
	w.sh(0, "cd site; gitswarm up --watch >../log 2>&1 & echo $! >../pid")
	w.waitForOutput(w.host, "cat log", "watching for changes")

	// The change is saved during an outage of two seconds.
	w.sh(0, "p=$(cat /run/gitswarm/up.pid); kill -9 $p; while [ -e /proc/$p/exe ]; do sleep 0.1; done; echo APP_VERSION=two >site/.env")
	w.sh(0, "sleep 2; cd slow; (gitswarm up; echo exit $?) >../slow.log 2>&1 &") // restarts the daemon
	w.waitForOutput(w.host, "curl -sS localhost:8080; cat log slow.log", "hello from two")
	w.sh(0, "kill $(cat pid)")

	w.waitForOutput(w.host, "cat slow.log", "web 0/1")
	w.sh(0, "gitswarm down -p slow")
	w.waitForOutput(w.host, "cat slow.log", "exit ")
	w.sh(0, "cat slow.log; gitswarm down -p site", "slow was removed", "exit 5")
}
