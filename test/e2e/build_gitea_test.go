//go:build builds

package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// No CI runner exists in this test, and no command starts the preview.
func TestBuildOfPullRequestAtGitea(t *testing.T) {
	w, addr := withBuilder(t), freeAddress(t)
	w.Daemon().Stop()
	_, err := w.StartDaemon(t.Context(), "--http-listen", addr, "--https-listen", freeAddress(t))
	must(t, err)
	forge, err := gitea.Start(t.Context(), filepath.Join(w.Dir, "gitea"), "stacks")
	must(t, err)
	t.Cleanup(func() { forge.Close() })
	w.repo, err = w.NewRepo("stacks")
	must(t, err)
	must(t, w.repo.MoveTo(forge.CloneURL()))

	serving := func(version string) string {
		return "FROM REGISTRY/base:1\nRUN touch /built\nEXPOSE 8080\nENV APP_VERSION=" + version + "\n"
	}
	commit := w.push(map[string]string{
		"gitswarm.yaml":     "commit_status: {forge: gitea}\npull_requests: {comment: true, preview: true}\npreviews: {host: \"{name}.{host}\", open: true}\n",
		"shop/compose.yaml": "services: {web: {build: ., " + instant + ", x-gitswarm: {http: {host: shop.example.org, redirect: false}}}}\n",
		"shop/Dockerfile":   serving("released"),
	})
	w.propose("feature", map[string]string{"shop/Dockerfile": serving("proposed")})
	w.until("Gitea has processed the first push", func() bool { // an empty repository has no pull requests
		var repo struct{ Empty bool }
		must(t, forge.Call(t.Context(), http.MethodGet, forge.RepoPath(""), nil, &repo))
		return !repo.Empty
	})
	must(t, forge.Call(t.Context(), http.MethodPost, forge.RepoPath("/pulls"), map[string]string{"title": "A change", "head": "feature", "base": "main"}, nil))
	token := filepath.Join(w.Dir, "token")
	must(t, os.WriteFile(token, []byte(forge.BotToken), 0o600))
	w.run(0, "source", "add", "--repo", forge.Repository()+".git", "--git-user", gitea.Bot, "--git-token-file", token, "--yes")
	w.wait(commit, 0)

	comment := func(text string) string {
		var comments []struct{ Body string }
		must(t, lab.Poll(t.Context(), 3*time.Minute, "the comment says "+text, func() bool { // the cluster polls once a minute
			must(t, forge.Call(t.Context(), http.MethodGet, forge.RepoPath("/issues/1/comments"), nil, &comments))
			return len(comments) == 1 && strings.Contains(comments[0].Body, text)
		}))
		t.Log(comments[0].Body)
		return comments[0].Body
	}
	expect(t, "the comment", comment("The preview is running"), "build shop/web", "pr-1.shop.example.org")
	w.until("the preview serves the pull request", func() bool { return strings.Contains(w.visit(addr, "pr-1.shop.example.org", ""), "proposed") })
	expect(t, "production", w.visit(addr, "shop.example.org", ""), "released")

	w.propose("feature", map[string]string{"shop/Dockerfile": serving("broken") + "RUN false\n"})
	comment("build failed")
	expect(t, "the preview after a failed build", w.visit(addr, "pr-1.shop.example.org", ""), "proposed")
}
