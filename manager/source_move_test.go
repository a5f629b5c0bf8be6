package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// newSiblingSources returns a site whose sources follow the directories x and y of one branch.
func newSiblingSources(t *testing.T, blog string) (s *site, x, y swarm.SourceID) {
	s = newSite(t)
	s.image("1")
	s.source = "none" // so that push adds no source
	s.push(map[string]string{"x/blog/compose.yaml": blog, "x/wiki/compose.yaml": web("1", ""), "y/shop/compose.yaml": web("1", "")})
	add := func(path string) swarm.SourceID {
		id, err := s.manager.AddSource(t.Context(), control.NewSource{URL: s.repo, Branch: "main", Path: path, Approved: true}, "ana")
		must(t, err)
		return id
	}
	x, y = add("x"), add("y")
	s.source = y
	s.healthy("blog")
	s.healthy("shop")
	return s, x, y
}

func TestACommitFailsIfAnotherSourceHasTheNameOfItsStack(t *testing.T) {
	s, x, y := newSiblingSources(t, web("1", ""))
	commit := s.pushChange(map[string]string{"y/blog/compose.yaml": web("1", ""), "x/blog/compose.yaml": web("1", "    hostname: x\n")})
	must(t, s.manager.SyncSource(t.Context(), x))
	s.wantOutcome(commit.ID, changelog.Failed)
	s.wantExitCode(commit, status.CodeRefused)
	hash := commit.Revision.Commit()
	s.wantGoalExitCode(status.Goal{Revision: hash, Stack: "blog"}, status.CodeRefused)
	s.wantGoalExitCode(status.Goal{Revision: hash, Source: y}, status.CodeRefused)
	s.wantGoalExitCode(status.Goal{Revision: hash, Source: x}, status.CodeHealthy)
}
