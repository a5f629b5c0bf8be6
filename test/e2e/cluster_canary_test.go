package e2e

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"testing"
	"time"
)

// TestRolloutsAreJudgedByRequests deploys releases that all become healthy to a new
// cluster with default settings, while a client sends 20 requests a second across all nodes.
func TestRolloutsAreJudgedByRequests(t *testing.T) {
	const check = "{test: [CMD, /app, health], interval: 5s, start_period: 10s, start_interval: 300ms}"
	c := calm(t)
	wait := func(exit int, commit string) string {
		return c.on(c.leader(), exit, "status", "--wait", "--revision", commit, "--timeout", "3m")
	}
	expectOnly := func(version string) {
		t.Helper()
		if n := c.responsesFrom(version, 50); n != 50 {
			t.Fatalf("%d of 50 responses are from version %s", n, version)
		}
	}
	findCounts := func(pattern, text string) string {
		return regexp.MustCompile(pattern + `web: \d+ of [1-9]\d* requests failed, against \d+ of [1-9]\d*`).FindString(text)
	}
	expectCounts := func(pattern, text string) {
		t.Helper()
		found := findCounts(pattern, text)
		if t.Log(found); found == "" {
			t.Errorf("no request counts after %q in:\n%s", pattern, text)
		}
	}
	wait(0, c.pushRelease("first", 100, "monitor: 0s, parallelism: 0", check, "false"))
	defer c.sendRequests(20)()

	wait(0, c.pushRelease("good", 100, "order: start-first, parallelism: 0", check, "false"))
	expectOnly("good")
	expectCounts("healthy.*", c.on(c.leader(), 0, "history", "shop"))

	expectCounts("rolled-back: ", wait(2, c.pushRelease("bad", 5, "order: stop-first", check, "false")))
	expectOnly("good")
	status, _ := c.leader().Run(t.Context(), "status")
	expectCounts("rolled back to .*", status)
	expect(t, "promote without a canary", c.on(c.leader(), 1, "promote", "shop"), "no canary in progress")

	// Without a health check, only the proxies may use the canary.
	c.pushRelease("canary", 0, "order: start-first, monitor: 0s", "{disable: true}", "{weight: 10, duration: 1h}")
	c.until("status counts the requests of both versions and offers to promote the canary", func() bool {
		status, _ = c.leader().Run(t.Context(), "status")
		return findCounts("canary of web at 10%.*", status) != "" && strings.Contains(status, "gitswarm canary promote shop")
	})
	n := c.responsesFrom("canary", 1000)
	if t.Logf("the canary served %d of 1000 requests", n); n < 50 || n > 150 { // five standard deviations
		t.Error("want about 100")
	}
	c.leader().Kill()
	must(t, c.settle())
	counts := func() string {
		status, _ = c.leader().Run(t.Context(), "status")
		return regexp.MustCompile(`against \d+ of \d+`).FindString(status)
	}
	before := counts()
	c.until("the next leader keeps counting", func() bool { now := counts(); return now != "" && now != before })
	c.on(c.leader(), 0, "promote", "shop", "--wait", "--timeout", "3m")
	expectOnly("canary")
}

// pushRelease commits a version of shop/web whose replicas fail every Nth request.
func (c *cluster) pushRelease(version string, failEvery int, updateConfig, healthcheck, canary string) (commit string) {
	c.t.Helper()
	must(c.t, c.repo.Write(map[string]string{"shop/compose.yaml": fmt.Sprintf(`services:
  web:
    image: %s/app:v1
    environment: {APP_VERSION: %s, APP_FAIL_EVERY: "%d"}
    stop_grace_period: 2s
    healthcheck: %s
    deploy: {replicas: 2, update_config: {%s}, rollback_config: {monitor: 0s}}
    x-gitswarm: {http: %s, canary: %s}
`, c.Registry, version, failEvery, healthcheck, updateConfig, catchAllRoute, canary)}))
	commit, err := c.repo.Push("web: " + version)
	must(c.t, err)
	return commit
}

// sendRequests sends requests to the nodes in turn until stop is called.
func (c *cluster) sendRequests(perSecond time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var group sync.WaitGroup
	group.Go(func() {
		client, tick := c.Client(), time.Tick(time.Second/perSecond)
		for i := 0; ctx.Err() == nil; i++ {
			group.Go(func() { c.homePage(client, i) })
			<-tick
		}
	})
	return func() { cancel(); group.Wait() }
}

// responsesFrom sends requests to the nodes in turn, and counts the responses of a version.
func (c *cluster) responsesFrom(version string, requests int) (n int) {
	client := c.Client()
	for i := range requests {
		if strings.HasPrefix(c.homePage(client, i), "hello from "+version+" ") {
			n++
		}
	}
	return n
}

func (c *cluster) homePage(client *http.Client, turn int) string {
	resp, err := client.Get("http://" + c.Hosts[turn%len(c.Hosts)].Address + "/")
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return string(body)
}
