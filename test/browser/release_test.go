//go:build browser

package browser

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

const releaseFile = `services:
  web:
    image: %s/app:v1
    healthcheck: {test: [CMD, /app, health], interval: 2s, start_period: 1m, start_interval: 1s}
    deploy: {update_config: {order: start-first, monitor: 0s, failure_action: rollback}}
    %s
`

// TestFailedReleaseOnRealCluster pushes a release that cannot start, because it needs a stack that
// somebody has stopped. The operator uses only the web UI, and HTTP requests judge each step.
func TestFailedReleaseOnRealCluster(t *testing.T) {
	l := ledger{Cluster: startCluster(t, 3, 0)}
	address := "http://" + l.Hosts[0].Address
	release := l.startSite(t)
	l.awaitResponse(t, address, "first")
	v := l.visit(t, l.Hosts[1], "ana")
	v.waitFor(".sites a", ":9000")
	v.click("payments")
	v.do(chromedp.Click(chromedp.CSS("h1 ~ .actions summary")))
	v.click("Stop")
	v.confirmOperation()
	l.awaitResponse(t, address+":9000", "no response")

	v.click("Stacks")
	commit := release("APP_VERSION: second, APP_NEEDS: '" + address + ":9000'")
	v.awaitText(commit[:7] + " rolled back to")
	v.click("View logs")
	v.waitFor(".lines", address+":9000")
	v.click("Resources")
	v.waitFor(".replica.healthy", "web.1")
	l.awaitResponse(t, address, "first")

	v.click("Stacks")
	v.click("Start")
	l.awaitResponse(t, address+":9000", "v1")
	v.click("ledger")
	v.click("Retry")
	v.confirmOperation()
	v.awaitText("running main@" + commit[:7])
	l.awaitResponse(t, address, "second")

	v.click("History")
	v.click("Roll back to this")
	v.confirmOperation()
	l.awaitResponse(t, address, "first")

	v.click("Metrics")
	v.awaitText("95th percentile") // shown only if the nodes recorded the requests above
	v.wait(operationTimeout, `/web [1-9][\d.]*[KM]iB\s/.test(document.body.innerText)`)
	v.click("Nodes")
	v.wait(operationTimeout, `[...document.querySelectorAll(".meters progress")].filter((bar) => bar.value > 0).length === 9`)
}

// startSite deploys the stacks ledger and payments. The returned function pushes a release of ledger
// with the given environment variables.
func (l ledger) startSite(t *testing.T) (release func(environment string) (commit string)) {
	repo, url, err := l.NewRepo("stacks")
	if err == nil {
		err = l.PushApp("v1")
	}
	if err != nil {
		t.Fatal(err)
	}
	release = func(environment string) (commit string) {
		err := repo.Write(map[string]string{
			"ledger/compose.yaml":   fmt.Sprintf(releaseFile, l.Registry, "x-gitswarm: {http: {host: '*', port: 8080}}\n    environment: {"+environment+"}"),
			"payments/compose.yaml": fmt.Sprintf(releaseFile, l.Registry, "ports: ['9000:8080']"),
		})
		if err == nil {
			commit, err = repo.Push("ledger: release")
		}
		if err != nil {
			t.Fatal(err)
		}
		return commit
	}
	commit := release("APP_VERSION: first")
	l.run(t, "source", "add", "--repo", url, "--branch", "main", "--poll", "2s", "--yes")
	l.run(t, "status", "--wait", "--revision", commit, "--timeout", "5m")
	return release
}

func (l ledger) awaitResponse(t *testing.T, url, want string) {
	t.Helper()
	var got string
	if err := lab.Poll(t.Context(), operationTimeout, url+" returns "+want, func() bool {
		var err error
		if got, err = lab.Get(t.Context(), l.Client(), url); err != nil {
			got = "no response: " + err.Error()
		}
		return strings.Contains(got, want)
	}); err != nil {
		t.Fatalf("%v; got %s", err, got)
	}
}
