package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

// release runs `gitswarm-client release --wait` as a CI job would.
func (w *world) release(want int, args ...string) string {
	w.t.Helper()
	client := filepath.Join(filepath.Dir(w.Bin), "gitswarm-client")
	cmd := exec.CommandContext(w.t.Context(), client, append([]string{"release", "--wait", "--timeout", "3m"}, args...)...)
	cmd.Env = append(os.Environ(), "GITSWARM_HOST=unix://"+w.Socket(), "GITSWARM_FORGE_TOKEN=", "GIT_CONFIG_GLOBAL=/dev/null")
	out, err := cmd.CombinedOutput()
	w.t.Logf("%s", out)
	if cmd.ProcessState.ExitCode() != want {
		w.t.Errorf("release %s: %v, want exit code %d", args, err, want)
	}
	return string(out)
}

func (w *world) expectVersion(service, version string) {
	w.t.Helper()
	if got := w.run(0, "exec", service, "--", "/app", "get", "http://127.0.0.1:8080/"); !strings.Contains(got, "hello from "+version) {
		w.t.Errorf("%s responds with %q, want version %s", service, got, version)
	}
}

func TestRacingReleasesExitWithTheResultOfTheirRollout(t *testing.T) {
	const check = "    healthcheck: {test: [CMD, /app, health], interval: 300ms, retries: 30}\n"
	w := settled(t, map[string]string{
		"shop/compose.yaml": web("${TAG}", 1, quick, check) + "  api: {extends: web, image: REGISTRY/app:v1}\n",
		"shop/.env":         "TAG=v1\n",
	})
	release := func(want int, service, tag string) string {
		return w.release(want, "--repo", w.repo.Bare, service+"="+w.Registry+"/app:"+tag)
	}
	var jobs sync.WaitGroup
	jobs.Go(func() { release(0, "shop/web", "v2") })
	jobs.Go(func() { release(0, "shop/api", "v3") })
	jobs.Wait()
	w.expectVersion("shop/web", "v2")
	w.expectVersion("shop/api", "v3")

	release(2, "shop/web", "exits-at-once")
	if out := release(2, "shop/web", "exits-at-once"); !strings.Contains(out, "nothing to commit") {
		t.Error("repeating the job made another commit")
	}
	w.expectVersion("shop/web", "v2")

	// A release that waits for a missing image is replaced by the next one.
	jobs.Go(func() { release(5, "shop/web", "missing") })
	w.until("the cluster waits for the image", func() bool { return strings.Contains(w.run(0, "status", "shop"), "app:missing") })
	release(0, "shop/web", "v2")
	jobs.Wait()
}
