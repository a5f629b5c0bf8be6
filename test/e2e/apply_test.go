package e2e

import (
	"os"
	"path/filepath"
	"testing"
)

// TestApplyWorksWhileGitIsDown applies a stack while the repository is unavailable, and checks that
// git takes over again afterwards.
func TestApplyWorksWhileGitIsDown(t *testing.T) {
	stack := func(tag string) map[string]string {
		return map[string]string{"shop/compose.yaml": "services: {web: {image: \"REGISTRY/app:" + tag + "\", stop_grace_period: 1s, " + instant + "}}\n"}
	}
	w := settled(t, stack("v1"))
	moved := w.repo.Bare + ".away"
	must(t, os.Rename(w.repo.Bare, moved))

	file := filepath.Join(w.repo.Work, "shop", "compose.yaml")
	must(t, os.WriteFile(file, []byte("services: {web: {image: \""+w.Registry+"/app:v2\", stop_grace_period: 1s, "+instant+"}}\n"), 0o600))
	expect(t, "apply output", w.run(0, "apply", file, "--reason", "git is down", "--wait", "--timeout", "90s"), "deploying shop at applied@", "all requested stacks are healthy")
	expect(t, "the status", w.run(0, "status"), "git is down", "gitswarm stack resume shop")
	expect(t, "the history", w.run(0, "history", "shop"), "applied@", "git is down")

	must(t, os.Rename(moved, w.repo.Bare))
	before := w.healthy("shop/web")
	w.wait(w.push(stack("v2")), 0)
	if now := w.healthy("shop/web"); kept(before, now) != 1 {
		t.Errorf("a commit that matches the applied stack replaced containers: %v became %v", before, now)
	}
	w.wait(w.push(stack("v3")), 0)
}
