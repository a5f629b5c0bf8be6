package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCommitOfAForkIsInNoBranch(t *testing.T) {
	t.Parallel()
	r := divergedRepository(t, 5)
	id := func(revision string) string { return strings.TrimSpace(r.git("rev-parse", revision)) }
	fork := strings.TrimSpace(r.git("commit-tree", "-p", "main", "-m", "from a fork", "main^{tree}"))
	r.git("push", r.bare, fork+":refs/pull/7/head")
	s := New(Config{Dir: t.TempDir()})
	for name, source := range map[string]swarm.Source{"local": r.source(), "remote": newGitServer(t, r).source()} {
		source.Branch = "refs/pull/7/head"
		if _, err := s.Fetch(t.Context(), source, tokenCredential); err != nil { // so the commit is in the cache
			t.Fatal(err)
		}
		for commit, want := range map[string]bool{id("main"): true, id("feature"): true, id("main~3"): true, fork: false} {
			if got, err := s.InBranch(t.Context(), source, tokenCredential, swarm.NewRevision("main", commit)); got != want || err != nil {
				t.Errorf("%s: InBranch(%s) = %v, %v; want %v", name, commit, got, err, want)
			}
		}
	}
}
