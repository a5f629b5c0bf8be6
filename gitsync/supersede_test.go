package gitsync

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestACommitSupersedesItsAncestorUntilTheBranchIsReset(t *testing.T) {
	t.Parallel()
	r := divergedRepository(t, 5)
	byID := func(revision string) swarm.Revision {
		return swarm.NewRevision(byItself, strings.TrimSpace(r.git("rev-parse", revision)))
	}
	head, parent := byID("main"), byID("main~")
	sources := map[string]swarm.Source{"local": r.source(), "remote": newGitServer(t, r).source()}
	s := New(Config{Dir: t.TempDir()})
	check := func(claim string, newer, older swarm.Revision, want bool) {
		t.Helper()
		for name, source := range sources {
			if got, err := s.Supersedes(t.Context(), source, tokenCredential, newer, older); got != want || err != nil {
				t.Errorf("%s: %s: got %v, %v; want %v", name, claim, got, err, want)
			}
		}
	}
	check("the parent", head, parent, true)
	check("another branch", head, byID("feature"), false)
	r.git("push", r.bare, parent.Commit()+":refs/heads/stacked")
	check("the parent, which is another branch's head", head, parent, true)
	r.git("push", "--force", r.bare, parent.Commit()+":refs/heads/main")
	check("after a reset", head, parent, false)
	r.git("push", r.bare, head.Commit()+":refs/heads/backup")
	check("after a reset with a backup", swarm.NewRevision("main", head.Commit()), parent, false)
}
