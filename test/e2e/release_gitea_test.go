//go:build builds

package e2e

import (
	"net/http"
	"net/url"
	"strings"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/manager/forge"
)

func TestReleaseThroughAGiteaPullRequest(t *testing.T) {
	ctx, w := t.Context(), begin(t, map[string]string{"README": "stacks"})
	server, err := gitea.Start(ctx, t.TempDir(), "stacks")
	must(t, err)
	defer server.Close()
	must(t, w.repo.MoveTo(server.CloneURL()))
	w.push(map[string]string{"shop/compose.yaml": web("v1", 1, quick)})
	w.run(0, "source", "add", "--repo", server.Repository(), "--yes", "--wait")
	must(t, server.Call(ctx, http.MethodPost, server.RepoPath("/branch_protections"), map[string]string{"rule_name": "main"}, nil))

	page, err := url.Parse(server.Repository())
	must(t, err)
	api, err := forge.At(page, "gitea")
	must(t, err)
	api.Token, api.Client = server.BotToken, http.DefaultTransport
	release := func(want int, tag string, flags ...string) string {
		return w.release(want, append(flags, "--forge", "gitea", "--repo", server.CloneURL(), "shop/web="+w.Registry+"/app:"+tag)...)
	}
	proposed := func(number int, tag string) {
		w.until("the pull request proposes "+tag, func() bool {
			pull, _ := api.Proposal(ctx, number)
			return strings.HasSuffix(pull.Title, tag)
		})
	}
	if out := release(1, "v2"); !strings.Contains(out, "use --pull-request") || strings.Contains(out, server.CloneURL()) {
		t.Error("a push to a protected branch must suggest a pull request, without showing the token")
	}
	release(3, "v2", "--pull-request", "--timeout", "1s")

	var job sync.WaitGroup
	defer job.Wait()
	job.Go(func() { release(0, "v3", "--pull-request") })
	proposed(1, "v3")
	w.expectVersion("shop/web", "v1")
	w.until("the pull request is merged", func() bool {
		return server.Call(ctx, http.MethodPost, server.RepoPath("/pulls/1/merge"), map[string]string{"Do": "squash"}, nil) == nil
	})
	job.Wait()
	w.expectVersion("shop/web", "v3")

	job.Go(func() { release(4, "v2", "--pull-request") })
	proposed(2, "v2")
	must(t, api.ClosePullRequest(ctx, 2))
}
