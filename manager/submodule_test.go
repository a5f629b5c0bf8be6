package manager

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestASubmoduleBumpDeploysOnlyTheStacksThatReadIt(t *testing.T) {
	s := newSite(t)
	s.image("1")
	// The submodule's .git is outside the source, so only what is pushed can be read.
	server, lib := filepath.Join(t.TempDir(), "lib.git"), filepath.Join(s.repo, "lib")
	s.git(s.repo, "init", "-q", "--bare", server)
	s.git(s.repo, "init", "-q", "--separate-git-dir", filepath.Join(t.TempDir(), "git"), lib)
	commit := func(value string) {
		must(t, os.WriteFile(filepath.Join(lib, "web.env"), []byte("A="+value+"\n"), 0o600))
		s.git(lib, "add", "-A")
		s.git(lib, "-c", "user.name=Ana", "-c", "user.email=ana@example.org", "commit", "-qm", value)
	}
	publish := func() { s.git(lib, "push", "-q", server, "HEAD:refs/heads/main") }
	runs := func(value string) {
		t.Helper()
		s.until("shop runs with A="+value, func(v *store.View) bool {
			record, _ := v.Stack("shop")
			return record.Problem == nil && record.Head.Content != "" && record.Healthy == record.Head && s.spec(record).Env["A"] == value
		})
	}
	commit("1")
	publish()
	s.push(map[string]string{
		".gitmodules":       "[submodule \"lib\"]\npath = lib\nurl = " + server + "\n",
		"shop/compose.yaml": web("1", "    env_file: ../lib/web.env\n"), "blog/compose.yaml": web("1", ""),
		"site/compose.yaml": web("1", "    volumes: [\"..:/repository:ro\"]\n"),
	})
	runs("1")
	blog := s.healthy("blog")

	commit("2")
	s.push(nil)
	s.until("shop is refused", func(v *store.View) bool { record, _ := v.Stack("shop"); return record.Problem != nil })
	if p := s.record("shop").Problem; p.Kind != swarm.ProblemLoad || !strings.Contains(p.Text, "needs the submodule lib") {
		t.Errorf("a commit that was not pushed gives %+v", p)
	}
	s.until("site is refused", func(v *store.View) bool { record, _ := v.Stack("site"); return record.Problem != nil })
	publish() // needs no further commit
	runs("2")
	s.until("site is accepted", func(v *store.View) bool { record, _ := v.Stack("site"); return record.Problem == nil })

	commit("3")
	publish()
	s.commitMeanwhile(nil)
	s.lead()
	runs("3")
	if now := s.record("blog"); now.Head != blog.Head {
		t.Errorf("blog, which reads no submodule, moved to %s", now.Head.Revision)
	}

	branch := "feature"
	s.git(s.repo, "checkout", "-qb", branch)
	must(t, os.WriteFile(filepath.Join(s.repo, "blog", "compose.yaml"), []byte("services: {web: {image: web, env_file: ../lib/web.env}}\n"), 0o600))
	s.git(s.repo, "-c", "user.name=Ana", "-c", "user.email=ana@example.org", "commit", "-qam", "read the submodule")
	plan, err := s.manager.Plan(t.Context(), control.PlanRequest{Ref: branch, Stack: "blog", Foreign: true})
	must(t, err)
	if p := plan.Stacks[0].Problem; p == nil || !strings.Contains(p.Text, "lib/web.env is in a submodule, which is not read for a pull request from a fork") {
		t.Errorf("the plan of a fork has the problem %+v", p)
	}
}
