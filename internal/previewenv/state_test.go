package previewenv

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func revision(commit, content string) swarm.Rendered {
	return swarm.Rendered{Revision: swarm.NewRevision("feature", commit), Content: swarm.Digest(content)}
}

func TestPreviewRunsOnlyIfAllStacksServeItsCommit(t *testing.T) {
	old, next := revision("aaa", "old"), revision("bbb", "next")
	stack := func(change func(*swarm.StackRecord)) swarm.StackRecord {
		r := swarm.StackRecord{
			Name: "pr-1-shop", Preview: &swarm.Preview{Name: "pr-1"}, Head: next, Accepted: next, Healthy: next,
			Rollout: swarm.Rollout{ID: 2, To: next, Phase: swarm.PhaseHealthy},
		}
		change(&r)
		return r
	}
	running := stack(func(*swarm.StackRecord) {})
	rolledBack := stack(func(r *swarm.StackRecord) { r.Healthy, r.Rollout.Phase = old, swarm.PhaseRolledBack })
	waitsFor := func(kind swarm.ProblemKind) swarm.StackRecord {
		return stack(func(r *swarm.StackRecord) {
			r.Accepted, r.Healthy, r.Rollout.To, r.Problem = old, old, old, &swarm.Problem{Kind: kind}
		})
	}
	former := stack(func(r *swarm.StackRecord) { r.Head, r.Accepted, r.Healthy, r.Rollout.To = old, old, old, old })
	renamed := swarm.StackRecord{
		Name: "pr-1-store", Preview: former.Preview, Head: next,
		Problem: &swarm.Problem{Kind: swarm.ProblemBuilding}, Transfer: &swarm.Transfer{From: former.Name},
	}
	for name, test := range map[string]struct {
		stacks  []swarm.StackRecord
		phase   Phase
		serving string
	}{
		"deployed":       {[]swarm.StackRecord{running}, Healthy, "bbb"},
		"rolled back":    {[]swarm.StackRecord{rolledBack}, Failed, "aaa"},
		"one of two":     {[]swarm.StackRecord{running, rolledBack, running}, Failed, ""},
		"building":       {[]swarm.StackRecord{waitsFor(swarm.ProblemBuilding)}, Building, "aaa"},
		"build failure":  {[]swarm.StackRecord{waitsFor(swarm.ProblemBuildFailed)}, Failed, "aaa"},
		"renamed":        {[]swarm.StackRecord{former, renamed}, Building, "aaa"},
		"held":           {[]swarm.StackRecord{waitsFor(swarm.ProblemHeld)}, Starting, "aaa"},
		"down later":     {[]swarm.StackRecord{stack(func(r *swarm.StackRecord) { r.Told = "down" })}, Failed, "bbb"},
		"idle":           {[]swarm.StackRecord{stack(func(r *swarm.StackRecord) { r.Preview.Idle = time.Unix(1, 0) })}, Idle, "bbb"},
		"scaled to zero": {[]swarm.StackRecord{stack(func(r *swarm.StackRecord) { r.Scale = map[string]int{"web": 0} })}, Stopped, "bbb"},
		"same content": {[]swarm.StackRecord{stack(func(r *swarm.StackRecord) {
			r.Healthy = revision("aaa", "next")
			r.Rollout.To = r.Healthy
		})}, Healthy, "bbb"},
	} {
		if got := (Preview{Stacks: test.stacks}).State(); got.Phase != test.phase || got.Serving.Commit() != test.serving {
			t.Errorf("%s: got %s and serving %q, want %s and %q", name, got.Phase, got.Serving.Commit(), test.phase, test.serving)
		}
	}
}
