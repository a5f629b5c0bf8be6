package manager

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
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

func TestAStackMovesBetweenSourcesInPlace(t *testing.T) {
	for name, giverFirst := range map[string]bool{"giver first": true, "receiver first": false} {
		t.Run(name, func(t *testing.T) {
			blog := web("1", "    environment: [\"KEY=${KEY:-}\"]\n    volumes: [\"data:/data\"]\nvolumes: {data: {}}\n")
			s, x, y := newSiblingSources(t, blog)
			ctx, view := t.Context(), s.config.Store.View
			_, err := s.manager.ChangeVariables(ctx, "blog", control.VariablesRequest{Set: map[string]string{"KEY": "kept"}}, "ana")
			must(t, err)
			s.wantOutcome(view().LastChange(), changelog.Succeeded)
			before := s.healthy("blog")

			s.git(s.repo, "checkout", "-qb", "move")
			s.push(map[string]string{"x/blog/compose.yaml": "", "y/blog/compose.yaml": blog})
			for _, id := range []swarm.SourceID{x, y} {
				plan, err := s.manager.Plan(ctx, control.PlanRequest{Source: id, Ref: "move"})
				must(t, err)
				for _, stack := range plan.Stacks {
					if stack.Problem != nil {
						t.Errorf("the plan of %s has the problem %q", stack.Name, stack.Problem.Text)
					}
				}
			}

			first, second := y, x
			if giverFirst {
				first, second = x, y
			}
			suspend := func(why string) {
				source, _ := view().Source(second)
				source.Suspended = why
				s.propose(store.Command{PutSource: &source})
			}
			suspend("reads the commit last")
			s.git(s.repo, "branch", "-f", "main", "move")
			must(t, s.manager.SyncSource(ctx, first))
			if record := s.record("blog"); record.Source != first || record.Problem != nil {
				t.Fatalf("blog has source %s and problem %+v, want %s and none", record.Source, record.Problem, first)
			}
			suspend("")
			must(t, s.manager.SyncSource(ctx, second))
			s.wantGoalExitCode(status.Goal{Revision: s.head()}, status.CodeHealthy)
			after := s.record("blog")
			if after.Source != y || after.LogKey != before.LogKey || after.Rollout.ID != before.Rollout.ID {
				t.Errorf("blog was not adopted in place: %+v", after)
			}
			if view().Variables(y, "blog", false) != before.Head.Variables {
				t.Error("blog has lost its variables")
			}

			giver, _ := view().Source(x)
			earlier, err := s.config.Syncer.Commit(giver, before.Head.Revision)
			must(t, err)
			giver.Status.Head = earlier.Revision
			again := commit{proposal: proposal{view: view(), source: giver, revision: earlier.Revision}}
			if again.siblings = s.manager.siblingsOf(view(), x, earlier.Revision, earlier.Tree); again.adopts(after) {
				t.Error("reading the earlier commit again takes blog back")
			}
		})
	}
}
