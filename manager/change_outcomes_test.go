package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// pushChange pushes a commit and returns its record.
func (s *site) pushChange(files map[string]string) changelog.Change {
	s.Helper()
	s.push(files)
	s.synced()
	view := s.config.Store.View()
	source, _ := view.Source(s.source)
	change, found := view.CommitResult(s.source, source.Status.Head.Commit())
	if !found {
		s.Fatalf("%s has no record", source.Status.Head)
	}
	return change
}

// wantOutcome waits for a change to end.
func (s *site) wantOutcome(id changelog.ID, want changelog.Outcome) (change changelog.Change) {
	s.Helper()
	s.until("change "+id.String()+" has ended", func(v *store.View) bool {
		change, _ = v.Change(id)
		return !change.Ended.IsZero()
	})
	if got := change.State(); got.Outcome != want {
		s.Fatalf("%s %s ended as %+v, want %s", change.Kind, id, got, want)
	}
	return change
}

// wantExitCode waits for a commit as `status --wait --revision` does.
func (s *site) wantExitCode(commit changelog.Change, want int) {
	s.Helper()
	s.wantGoalExitCode(status.Goal{Revision: commit.Revision.Commit()}, want)
}

func (s *site) wantGoalExitCode(goal status.Goal, want int) {
	s.Helper()
	var outcome status.Outcome
	s.until("the wait has ended", func(v *store.View) (ended bool) {
		load := func(digest swarm.Digest) (*swarm.Stack, error) { return s.manager.content(s.Context(), digest) }
		snap, seen := status.Read(v, v.Now(), load), status.Progress{}
		snap.Changes = v
		seen.Add(snap, goal.Revision)
		outcome, _, ended = snap.JudgeAll(goal, seen)
		return ended
	})
	if outcome.Code != want {
		s.Fatalf("the wait for %+v ended with %+v, want exit code %d", goal, outcome, want)
	}
}

func TestEachCommandIsOneChange(t *testing.T) {
	s, ctx := newSite(t), t.Context()
	s.image("1")
	s.image("2")
	const env = "    environment: [\"KEY=${KEY:-}\"]\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", env)})
	s.healthy("shop")
	last := s.wantOutcome(s.pushChange(map[string]string{"shop/compose.yaml": web("2", env)}).ID, changelog.Succeeded).ID
	recorded := func(kind changelog.Kind, err error) {
		t.Helper()
		must(t, err)
		last++
		change := s.wantOutcome(last, changelog.Succeeded)
		if newest := s.config.Store.View().LastChange(); change.Kind != kind || change.By != "ana" || newest != last {
			t.Fatalf("a %s by ana is recorded as %+v, and the newest change is %s", kind, change, newest)
		}
	}
	recorded(changelog.Scale, s.manager.Scale(ctx, "shop", map[string]int{"web": 2}, "ana"))
	recorded(changelog.Restart, s.manager.Restart(ctx, "shop", nil, "ana"))
	_, err := s.manager.Rollback(ctx, "shop", "", "ana")
	recorded(changelog.Rollback, err)
	for _, to := range []swarm.Revision{s.record("shop").Head.Revision, ""} { // to the newest commit, and back again
		_, err = s.manager.Rollback(ctx, "shop", to, "ana")
		recorded(changelog.Rollback, err)
	}
	recorded(changelog.Retry, s.manager.Retry(ctx, "shop", "ana"))
	_, err = s.manager.ChangeVariables(ctx, "shop", control.VariablesRequest{Set: map[string]string{"KEY": "new"}}, "ana")
	recorded(changelog.Variables, err)
}

func TestACommitKeepsItsOutcomeAfterLaterOnes(t *testing.T) {
	s := newSite(t)
	for _, tag := range []string{"1", "2", "3"} {
		s.image(tag)
	}
	shop := func(text string) changelog.Change { return s.pushChange(map[string]string{"shop/compose.yaml": text}) }
	s.push(map[string]string{"shop/compose.yaml": web("1", "")})
	s.healthy("shop")

	refused, withoutImage := shop("services: ["), shop(web("missing", ""))
	var broken, readme changelog.Change
	s.withAgentPaused(func() {
		broken = shop(web("2", ""))
		stack, err := s.manager.content(t.Context(), s.record("shop").Accepted.Content)
		must(t, err)
		s.crashing, readme = stack.Services[0].Spec, s.pushChange(map[string]string{"README.md": "text"})
	})
	s.wantOutcome(broken.ID, changelog.RolledBack)
	s.lead()
	s.wantExitCode(shop(web("3", "")), status.CodeHealthy)

	s.wantExitCode(refused, status.CodeRefused)
	s.wantExitCode(withoutImage, status.CodeSuperseded)
	s.wantExitCode(broken, status.CodeFailed)
	s.wantExitCode(readme, status.CodeHealthy)
	if by := s.wantOutcome(withoutImage.ID, changelog.Superseded).Part("shop").SupersededBy; by != broken.ID {
		t.Errorf("superseded by %s, want %s", by, broken.ID)
	}
}

func TestAWaitReportsAnApprovalWhileAnotherStackIsStalled(t *testing.T) {
	s := newSite(t)
	s.image("1")
	on := func(volume string) string {
		return web("1", "    volumes: [\""+volume+":/data\"]\nvolumes: {"+volume+": {}}\n")
	}
	s.push(map[string]string{"shop/compose.yaml": on("former")})
	s.healthy("shop")
	commit := s.pushChange(map[string]string{"shop/compose.yaml": on("latter"), "blog/compose.yaml": web("missing", "")})
	s.wantExitCode(commit, status.CodeHeld)

	plan := s.record("shop").Problem.Plan
	_, err := s.manager.Approve(t.Context(), plan, "ana")
	must(t, err)
	commit, _ = s.config.Store.View().Change(commit.ID)
	if got := commit.Part("shop").Approval; got.Plan != plan || got.By != "ana" {
		t.Errorf("approval = %+v, want plan %s by ana", got, plan)
	}
}

func TestASkippedCommitIsSupersededOnlyWhereItWasChangedAgain(t *testing.T) {
	s := newSite(t)
	s.image("1")
	const limit = "    mem_limit: 64m\n"
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", ""), "wiki/compose.yaml": web("1", "")})
	first := s.pushChange(map[string]string{"shop/compose.yaml": web("missing", ""), "blog/compose.yaml": web("1", limit)})
	s.pushChange(map[string]string{"shop/compose.yaml": web("1", limit), "wiki/compose.yaml": web("1", limit)})

	names, err := s.manager.ChangedAgain(t.Context(), s.source, first.Revision, "")
	if err != nil || len(names) != 1 || names[0] != "shop" {
		t.Errorf("changed again: %v, %v; want shop", names, err)
	}
}

func TestASkippedCommitIsSupersededWhereItsContentNeverRan(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", ""), "blog/compose.yaml": web("1", ""), "wiki/compose.yaml": "invalid"})
	s.healthy("shop")
	s.healthy("blog")
	commit := func(files map[string]string) swarm.Revision {
		s.push(files)
		return swarm.NewRevision("main", s.head())
	}
	s.git(s.repo, "clone", "-q", ".", ".git/draft") // so that one fetch brings all commits
	watched := s.repo
	s.repo += "/.git/draft"
	broken := commit(map[string]string{"shop/compose.yaml": web("missing", ""), "extra/compose.yaml": web("missing", "")})
	readme := commit(map[string]string{"README": "text"})
	fixed := web("1", "    mem_limit: 64m\n")
	commit(map[string]string{"shop/compose.yaml": fixed, "blog/compose.yaml": fixed, "wiki/compose.yaml": fixed, "extra/compose.yaml": ""})
	s.git(watched, "pull", "-q", "--ff-only", s.repo)
	s.synced()

	want := func(skipped swarm.Revision, named swarm.StackName, want ...swarm.StackName) {
		t.Helper()
		if got, err := s.manager.ChangedAgain(t.Context(), s.source, skipped, named); err != nil || !slices.Equal(got, want) {
			t.Errorf("changed again: %v, %v; want %v", got, err, want)
		}
	}
	want(broken, "", "extra", "shop")
	want(readme, "")
	want(readme, "shop", "shop") // inherited from a skipped commit
	want(readme, "wiki", "wiki") // inherited from a failed commit
	want(readme, "blog")
}

func TestAHeldWaitNamesThePlanOfTheStackThatHoldsIt(t *testing.T) {
	snap := status.Snapshot{Stacks: []swarm.StackRecord{
		{Name: "data", Problem: &swarm.Problem{Kind: swarm.ProblemHeld, Hold: swarm.Hold{After: "shop", Blocked: true}}},
		{Name: "shop", Problem: &swarm.Problem{Kind: swarm.ProblemApproval, Plan: "p-1"}},
	}}
	if got, _ := snap.Judge(snap.Stacks[0], status.Goal{}, status.Progress{}); !strings.HasSuffix(got.Text, "gitswarm approve p-1") {
		t.Errorf("the wait ended with %+v", got)
	}
}
