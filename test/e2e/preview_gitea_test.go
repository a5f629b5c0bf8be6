//go:build workflows

package e2e

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
	"github.com/gitswarm/gitswarm/internal/testutil/lab"
)

// A giteaWorld is a cluster that follows a private repository on a real Gitea, which sends it webhooks.
type giteaWorld struct {
	*world
	forge       *gitea.Server
	http, https string   // addresses of the reverse proxy
	flags       []string // of the daemon
}

func shopAt(version, more string) map[string]string {
	return map[string]string{"shop/compose.yaml": "services: {web: {image: REGISTRY/app:" + version + ", " + instant + more +
		", x-gitswarm: {http: {host: shop.example.org, port: 8080, redirect: false}}}}\n"}
}

func onGitea(t *testing.T, pullRequests string) *giteaWorld {
	g, api := &giteaWorld{world: begin(t, map[string]string{"README": "stacks"}), http: freeAddress(t), https: freeAddress(t)}, freeAddress(t)
	g.Daemon().Stop()
	g.flags = []string{"--api-listen", api, "--http-listen", g.http, "--https-listen", g.https}
	_, err := g.StartDaemon(t.Context(), g.flags...)
	must(t, err)
	g.forge, err = gitea.Start(t.Context(), t.TempDir(), "stacks")
	must(t, err)
	t.Cleanup(func() { g.forge.Close() })
	g.call(http.MethodPatch, "", map[string]any{"private": true}, nil)
	g.repo, err = g.NewRepo("stacks")
	must(t, err)
	must(t, g.repo.MoveTo(g.forge.CloneURL()))
	files := shopAt("v1", "")
	files["gitswarm.yaml"] = "commit_status: {forge: gitea}\npreviews: {host: \"{name}.{host}\"}\npull_requests: " + pullRequests + "\n"
	g.push(files)

	var sources []struct{ ID string }
	must(t, json.Unmarshal([]byte(g.run(0, "source", "ls", "-o", "json")), &sources))
	g.run(0, "source", "rm", sources[0].ID)
	token := filepath.Join(g.Dir, "token")
	must(t, os.WriteFile(token, []byte(g.forge.BotToken), 0o600))
	g.run(0, "source", "add", "--repo", g.forge.Repository()+".git", "--git-user", gitea.Bot, "--git-token-file", token, "--yes", "--wait")
	must(t, json.Unmarshal([]byte(g.run(0, "source", "ls", "-o", "json")), &sources))
	var hook struct{ SignedPath, Secret string }
	must(t, json.Unmarshal([]byte(g.run(0, "source", "webhook", sources[0].ID, "-o", "json")), &hook))
	g.call(http.MethodPost, "/hooks", map[string]any{ // the events that `source webhook` asks for
		"type": "gitea", "active": true, "events": []string{"push", "pull_request_only", "pull_request_label", "pull_request_sync"},
		"config": map[string]string{"url": "https://" + api + hook.SignedPath, "content_type": "json", "secret": hook.Secret},
	}, nil)
	return g
}

func (g *giteaWorld) call(method, path string, in, out any) {
	g.t.Helper()
	must(g.t, g.forge.Call(g.t.Context(), method, g.forge.RepoPath(path), in, out))
}

func (g *giteaWorld) commitTo(branch string, files map[string]string) string {
	g.t.Helper()
	for path, text := range files {
		files[path] = strings.ReplaceAll(text, "REGISTRY", g.Registry)
	}
	commit, err := g.repo.Propose(branch, "propose a change", files)
	must(g.t, err)
	return commit
}

func (g *giteaWorld) openPull(branch, title string) {
	g.t.Helper()
	g.until("Gitea opens the pull request", func() bool { // it processes pushes in the background
		fields := map[string]string{"title": title, "head": branch, "base": "main"}
		return g.forge.Call(g.t.Context(), http.MethodPost, g.forge.RepoPath("/pulls"), fields, nil) == nil
	})
}

// waitFor polls until read returns a text with all parts, and logs how long that took.
func (g *giteaWorld) waitFor(read func() string, parts ...string) (text string) {
	g.t.Helper()
	began := time.Now()
	err := lab.Poll(g.t.Context(), 90*time.Second, fmt.Sprintf("Gitea shows %q", parts), func() bool {
		text = read()
		for _, part := range parts {
			if !strings.Contains(text, part) {
				return false
			}
		}
		return true
	})
	if err != nil {
		g.t.Fatalf("%v\n%s", err, text)
	}
	g.t.Logf("%q after %s", parts, time.Since(began).Round(100*time.Millisecond))
	return text
}

func (g *giteaWorld) comment(number int, parts ...string) string {
	g.t.Helper()
	return g.waitFor(func() string {
		var comments []struct{ Body string }
		if g.call(http.MethodGet, fmt.Sprintf("/issues/%d/comments", number), nil, &comments); len(comments) != 1 {
			return fmt.Sprint(len(comments), " comments")
		}
		return comments[0].Body
	}, parts...)
}

func (g *giteaWorld) statuses(commit string, parts ...string) string {
	g.t.Helper()
	return g.waitFor(func() (text string) {
		var combined struct {
			Statuses []struct {
				Context, Status, Description string
				URL                          string `json:"target_url"`
			}
		}
		g.call(http.MethodGet, "/commits/"+commit+"/status", nil, &combined)
		for _, s := range combined.Statuses {
			text += fmt.Sprintln(s.Context, s.Status, s.Description, s.URL)
		}
		return text
	}, parts...)
}

func (g *giteaWorld) merge(number int) error {
	path := g.forge.RepoPath(fmt.Sprintf("/pulls/%d/merge", number))
	return g.forge.Call(g.t.Context(), http.MethodPost, path, map[string]string{"Do": "fast-forward-only"}, nil)
}

// admits reports whether a share link logs a visitor in.
func (g *giteaWorld) admits(link string) bool {
	g.t.Helper()
	req, err := http.NewRequestWithContext(g.t.Context(), http.MethodGet, link, nil)
	must(g.t, err)
	transport := http.Transport{
		DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, network, g.https)
		},
	}
	resp, err := transport.RoundTrip(req)
	if err != nil { // the certificate may not be ready
		return false
	}
	defer resp.Body.Close()
	return resp.StatusCode < http.StatusBadRequest && len(resp.Cookies()) > 0
}

func TestBranchProtectionOnGiteaRequiresAWorkingPreview(t *testing.T) {
	g := onGitea(t, "{comment: true, preview: true, filter: [-draft, -label:skip]}")
	g.call(http.MethodPost, "/branch_protections", map[string]any{
		"rule_name": "main", "enable_status_check": true, "status_check_contexts": []string{"gitswarm-preview"},
	}, nil)
	first := g.commitTo("feature", shopAt("v2", ""))
	g.openPull("feature", "WIP: a change")
	g.comment(1, "it is a draft")
	g.call(http.MethodPatch, "/pulls/1", map[string]string{"title": "A change"}, nil)
	posted := g.statuses(first, "gitswarm-preview success pr-1: deployed") + g.comment(1, "It serves `"+first[:7]+"`.")
	shared, err := g.command(t.Context(), "preview", "share", "pr-1").Output()
	must(t, err)
	g.until("a share link logs a reviewer in", func() bool { return g.admits(regexp.MustCompile(`http\S+`).FindString(string(shared))) })

	broken := g.commitTo("feature", shopAt("v2", `, entrypoint: [/missing]`))
	if text := posted + g.statuses(broken, "gitswarm-preview failure") + g.comment(1, "failed", "It serves `"+first[:7]+"`, not"); strings.Contains(text, "token=") {
		t.Errorf("Gitea, which may show it to all its users, got a credential:\n%s", text)
	}
	if err := g.merge(1); err == nil || !strings.Contains(err.Error(), "status checks") {
		t.Fatalf("merge of a broken preview: %v, want a refusal for its status", err)
	}

	var label struct{ ID int }
	g.call(http.MethodPost, "/labels", map[string]string{"name": "skip", "color": "#000000"}, &label)
	g.call(http.MethodPost, "/issues/1/labels", map[string]any{"labels": []int{label.ID}}, nil)
	g.comment(1, "it has the label `skip`")
	g.commitTo("feature", shopAt("v3", ""))
	g.call(http.MethodDelete, "/issues/1/labels", nil, nil)
	g.comment(1, "is running")
	g.call(http.MethodPatch, "/pulls/1", map[string]string{"state": "closed"}, nil)
	g.comment(1, "replace shop/web", "was closed")
	g.call(http.MethodPatch, "/pulls/1", map[string]string{"state": "open"}, nil)
	g.comment(1, "is running")

	files := shopAt("v3", "")
	files["README"] = "no container changes"
	last := g.commitTo("feature", files)
	g.statuses(last, "gitswarm-preview success pr-1: deployed")
	g.until("Gitea merges the pull request", func() bool { return g.merge(1) == nil })
	g.comment(1, "was merged")
	g.statuses(last, "gitswarm-preview success", "gitswarm success")
	g.waitPreviewGone("pr-1")
	expect(t, "production", g.visit(g.http, "shop.example.org", ""), "v3")
}

// exampleCommand returns the arguments of a command in the example workflow.
func exampleCommand(t *testing.T, name, commit string) []string {
	file, err := lab.Example(t.Context(), "previews/gitea.yaml")
	must(t, err)
	text, err := os.ReadFile(file)
	must(t, err)
	line := regexp.MustCompile("gitswarm " + name + " .*").Find(text)
	return strings.Fields(strings.NewReplacer("$COMMIT", commit, `"$BASE"`, "main", "$PREVIEW", "pr-1").Replace(string(line)))[1:]
}

func TestExampleWorkflowReportsAnOlderPullRequestOnGitea(t *testing.T) {
	g := onGitea(t, "{comment: true}")
	commit := g.commitTo("feature", shopAt("v2", ""))
	g.openPull("feature", "A change")
	g.wait(g.push(map[string]string{"blog/compose.yaml": web("v1", 1, quick)}), 0)
	expect(t, "the plan without a base", g.run(0, "plan", commit), "blog")
	if plan := g.run(0, exampleCommand(t, "plan", commit)...); !strings.Contains(plan, "shop/web") || strings.Contains(plan, "blog") {
		t.Errorf("the plan must show only the pull request's changes:\n%s", plan)
	}
	g.run(0, exampleCommand(t, "preview apply", commit)...)
	g.statuses(commit, "gitswarm-preview success pr-1: deployed")

	refused := g.commitTo("feature", shopAt("v2", ", privileged: true"))
	g.comment(1, "out of date", "It serves `"+commit[:7]+"`, not")
	if _, exit := g.Run(t.Context(), exampleCommand(t, "preview apply", refused)...); exit == 0 {
		t.Fatal("a privileged preview was accepted")
	}
	g.statuses(refused, "gitswarm-preview failure pr-1: refused")

	g.call(http.MethodDelete, "/branches/feature", nil, nil) // which closes the pull request
	g.comment(1, "was closed")
	g.run(0, exampleCommand(t, "preview rm", refused)...)
	g.comment(1, "no preview any more")
}
