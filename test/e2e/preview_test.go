package e2e

import (
	"io"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// TestPreviewRunsAlongsideProduction follows the preview of a pull request from its first commit to
// its removal, and a second preview until its TTL expires.
func TestPreviewRunsAlongsideProduction(t *testing.T) {
	files := func(tag string) map[string]string {
		return map[string]string{"shop/compose.yaml": `services:
  web:
    image: REGISTRY/app:` + tag + `
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    volumes: ["data:/data"]
    x-gitswarm: {http: {host: shop.example.org, port: 8080, redirect: false}}
volumes: {data: {}}
`}
	}
	first := files("v1")
	first["gitswarm.yaml"] = "previews: {host: \"{name}.{host}\", ttl: 1d}\n"
	w := settled(t, first)
	addr := freeAddress(t)
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", addr, "--https-listen", freeAddress(t))
	must(t, err)

	w.propose("feature", files("v2"))
	output := w.run(0, "preview", "apply", "--name", "pr-42", "--ref", "feature", "--wait", "--timeout", "90s")
	expect(t, "the preview", output, "https://pr-42.shop.example.org\n", "log in as preview", "all requested stacks are healthy")
	password := regexp.MustCompile(`with password (\S+)`).FindStringSubmatch(output)[1]
	responds := func(host, password string) func() bool {
		return func() bool { return w.visit(addr, host, password) != "" }
	}
	w.until("the preview responds", responds("pr-42.shop.example.org", password))
	if page := w.visit(addr, "pr-42.shop.example.org", "guess"); page != "" {
		t.Errorf("wrong password was accepted: %s", page)
	}
	w.until("production responds without authentication", responds("shop.example.org", ""))

	before := w.healthy("shop/web")
	w.propose("feature", files("v3"))
	expect(t, "the next commit", w.run(0, "preview", "apply", "--name", "pr-42", "--ref", "feature", "--wait", "--timeout", "90s"), password)
	w.until("the preview serves the new version", func() bool { return strings.Contains(w.visit(addr, "pr-42.shop.example.org", password), "v3") })
	expect(t, "preview ls", w.run(0, "preview", "ls"), "pr-42", "healthy", "https://pr-42.shop.example.org")
	expect(t, "the status", w.run(0, "status"), "1/1 stacks healthy")

	expect(t, "preview rm", w.run(0, "preview", "rm", "pr-42"), "removed")
	w.waitPreviewGone("pr-42")
	w.run(0, "preview", "apply", "--name", "pr-43", "--ref", "feature", "--ttl", "1s")
	w.waitPreviewGone("pr-43")
	w.until("the preview's host no longer responds", func() bool { return w.visit(addr, "pr-42.shop.example.org", password) == "" })
	if kept(before, w.healthy("shop/web")) != 1 {
		t.Error("production was restarted")
	}
}

// TestIdlePreviewWakesOnRequest checks that only an authenticated request restarts an idle preview,
// and that the preview keeps its volume.
func TestIdlePreviewWakesOnRequest(t *testing.T) {
	files := map[string]string{"gitswarm.yaml": "previews: {host: \"{name}.{host}\", idle: 5s}\n", "shop/compose.yaml": `services:
  web:
    image: REGISTRY/app:v1
    stop_grace_period: 1s
    deploy: {update_config: {monitor: 0s}}
    volumes: ["data:/data"]
    x-gitswarm: {http: {host: shop.example.org, port: 8080, redirect: false}}
volumes: {data: {}}
`}
	w := settled(t, files)
	addr := freeAddress(t)
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", addr, "--https-listen", freeAddress(t))
	must(t, err)
	w.propose("feature", map[string]string{"shop/notes.txt": "as a pull request has it\n"})
	output := w.run(0, "preview", "apply", "--name", "pr-42", "--ref", "feature", "--wait", "--timeout", "90s")
	password := regexp.MustCompile(`with password (\S+)`).FindStringSubmatch(output)[1]
	w.run(0, "exec", "pr-42-shop/web", "--", "/app", "write", "/data/kept", "as it was")

	waitIdle := func() {
		t.Helper()
		w.until("the preview is idle", func() bool { return strings.Contains(w.run(0, "preview", "ls"), "idle") })
		w.until("the preview has no running tasks", func() bool { return !strings.Contains(w.run(0, "ps"), "pr-42-shop") })
	}
	waitIdle()
	expect(t, "the status", w.run(0, "status"), "1/1 stacks healthy")
	wakeUps := strings.Count(w.run(0, "events", "pr-42-shop"), "woke up") // the exec may have found it idle
	if page := w.visit(addr, "pr-42.shop.example.org", "guess"); page != "" {
		t.Errorf("wrong password was accepted: %s", page)
	}
	if events := w.run(0, "events", "pr-42-shop"); strings.Count(events, "woke up") != wakeUps || !strings.Contains(events, "no request for 5s") {
		t.Errorf("an unauthenticated request started the preview, or the idle event is missing:\n%s", events)
	}
	w.until("a request wakes the preview", func() bool { return w.visit(addr, "pr-42.shop.example.org", password) != "" })
	expect(t, "the wake-up event", w.run(0, "events", "pr-42-shop"), "woke up: request received")

	waitIdle()
	expect(t, "the preview's volume", w.run(0, "exec", "pr-42-shop/web", "--", "/app", "cat", "/data/kept"), "as it was")
}

// propose commits files to a branch, like a pull request.
func (w *world) propose(branch string, files map[string]string) {
	w.t.Helper()
	for path, text := range files {
		files[path] = strings.ReplaceAll(text, "REGISTRY", w.Registry)
	}
	_, err := w.repo.Propose(branch, "propose a change", files)
	must(w.t, err)
}

// waitPreviewGone waits until no command lists a resource of the preview.
func (w *world) waitPreviewGone(name string) {
	w.t.Helper()
	for _, list := range [][]string{{"preview", "ls"}, {"ps", "-a"}, {"volume", "ls"}, {"network", "ls"}, {"route", "ls"}, {"cert", "ls"}} {
		w.until(name+" is not in "+strings.Join(list, " "), func() bool { return !strings.Contains(w.run(0, list...), name) })
	}
}

// visit requests host from the router at addr. It returns the response body, or "" unless the
// status is 200.
func (w *world) visit(addr, host, password string) string {
	req, err := http.NewRequestWithContext(w.t.Context(), http.MethodGet, "http://"+addr+"/", nil)
	must(w.t, err)
	req.Host = host
	if password != "" {
		req.SetBasicAuth("preview", password)
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return ""
	}
	defer resp.Body.Close()
	page, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusOK {
		return ""
	}
	return string(page)
}

// freeAddress returns a loopback address with an unused port.
func freeAddress(t *testing.T) string {
	t.Helper()
	address, err := lab.FreeAddress()
	must(t, err)
	return address
}
