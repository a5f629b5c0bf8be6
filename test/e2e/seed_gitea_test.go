//go:build workflows

package e2e

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/testutil/gitea"
)

// plantedShopOnGitea replaces the stack of a giteaWorld with the planted shop, whose masked data previews may have.
func plantedShopOnGitea(t *testing.T) (*giteaWorld, *plantedShop) {
	g := onGitea(t, "{comment: true}")
	must(t, g.PushSoftware(t.Context(), "postgres"))
	s := &plantedShop{t: t, cli: g.Lab, repo: g.repo, registry: g.Registry, dir: g.Dir}
	files := shopFiles(maskedBackup)
	files["gitswarm.yaml"] += "commit_status: {forge: gitea, reasons: true}\npull_requests: {comment: true, preview: true}\n"
	s.deploy(files)
	s.plant()
	s.grant()
	return g, s
}

// withMigration returns the shop's Compose file with another pre_start step.
func withMigration(command string) map[string]string {
	text := shopFiles(maskedBackup)["shop/compose.yaml"]
	step := fmt.Sprintf("      - command: [%q]\n", command)
	return map[string]string{"shop/compose.yaml": strings.Replace(text, "volumes:\n  data:", step+"volumes:\n  data:", 1)}
}

func TestRehearsalOnGiteaHasAndShowsNoOriginals(t *testing.T) {
	g, s := plantedShopOnGitea(t)
	// The migration waits, so that the rehearsal's volume can be searched. Then it fails and quotes a row.
	commit := s.propose("feature", withMigration(`until psql -qc "TABLE searched" 2>/dev/null; do sleep 0.3; done; `+
		`psql -c "SELECT email::int FROM customers, searched WHERE fail"`))
	g.openPull("feature", "A change")
	for _, stack := range []string{"pr-1-shop", "pr-1-rehearsal-shop"} {
		inDatabase := func(query string) string {
			output, _ := s.try("exec", stack+"/db", "--", "psql", "-U", "shop", "-Atc", query)
			return output
		}
		s.until(stack+" has the customers", func() bool { return inDatabase("SELECT count(*) FROM customers") == fmt.Sprint(planted) })
		s.expectNoLeak(strings.TrimSuffix(stack, "-shop"))
		inDatabase(fmt.Sprintf("CREATE TABLE searched AS SELECT %t AS fail", stack != "pr-1-shop"))
	}
	published := g.statuses(commit, "gitswarm-preview failure") + g.comment(1, "migration failed")
	if strings.Contains(published, "@masked") || strings.Contains(published, plantedDomain) {
		t.Errorf("Gitea shows a row:\n%s", published)
	}
	s.expectNoLeak("pr-1")
}

func TestForkOnGiteaGetsNoData(t *testing.T) {
	g, s := plantedShopOnGitea(t)
	call := func(method, path string, in any) error { return g.forge.Call(t.Context(), method, path, in, nil) }
	must(t, call(http.MethodPost, "/orgs", map[string]string{"username": "outsiders"}))
	g.call(http.MethodPost, "/forks", map[string]string{"organization": "outsiders"}, nil)
	must(t, g.repo.MoveTo(strings.Replace(g.forge.CloneURL(), "/"+gitea.User+"/", "/outsiders/", 1)))
	commit := s.propose("feature", nil)
	g.until("Gitea opens the pull request", func() bool {
		return call(http.MethodPost, g.forge.RepoPath("/pulls"), map[string]string{"title": "A change", "head": "outsiders:feature", "base": "main"}) == nil
	})
	g.comment(1, "fork")

	for name, ref := range map[string]string{"pr-1": commit, "by-commit": commit, "by-ref": "refs/pull/1/head"} {
		t.Log(s.run(0, "preview", "apply", "--name", name, "--ref", ref, "--wait", "--timeout", "5m"))
		if got := s.sql(name+"-shop", "SELECT count(*) FROM customers"); got != "0" {
			t.Errorf("the preview %s of a fork's commit has %s customers", name, got)
		}
	}
	s.run(0, "preview", "apply", "--name", "own", "--ref", "main", "--stack", "shop", "--wait", "--timeout", "5m")
	s.expectMasked("own-shop")

	// The data that a preview already has must not reach the fork's commit either.
	if _, exit := s.try("preview", "apply", "--name", "own", "--ref", commit, "--wait", "--timeout", "5m"); exit == 0 {
		if got := s.sql("own-shop", "SELECT count(*) FROM customers"); got != "0" {
			t.Errorf("a fork's commit took over a preview with %s customers", got)
		}
	}
	s.expectNoLeak("pr-1")
}
