package status

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// shopAndFailedBlog has shop healthy at commit bbbb, and blog failed since commit aaaa.
func shopAndFailedBlog() Snapshot {
	at := func(digits string, phase swarm.Phase) swarm.StackRecord {
		r := rendered(digits)
		return swarm.StackRecord{Head: r, Accepted: r, Healthy: r, Rollout: swarm.Rollout{ID: 1, To: r, Phase: phase}}
	}
	shot := oneStackOf(at("bbbb", swarm.PhaseHealthy), runningTask("bbbb", swarm.TaskHealthy))
	blog := at("aaaa", swarm.PhaseFailed)
	blog.Name, blog.Source = "blog", "stacks"
	shot.Stacks = append(shot.Stacks, blog)
	return shot
}

func codeOf(shot Snapshot, goal Goal) int {
	var seen Progress
	seen.Add(shot, goal.Revision)
	outcome, _, ended := shot.JudgeAll(goal, seen)
	if !ended {
		return CodeTimeout
	}
	return outcome.Code
}

func TestAWaitEndsWithTheResultOfItsOwnStacks(t *testing.T) {
	moveOn := func(shot *Snapshot) {
		shot.Sources[0].Status = swarm.SourceStatus{Head: rendered("dddd").Revision, Overtaken: []swarm.Revision{rendered("cccc").Revision}}
	}
	otherSource := func(shot *Snapshot) {
		shot.Sources, shot.Stacks[1].Source = append(shot.Sources, swarm.Source{ID: "blogs"}), "blogs"
	}
	for claim, test := range map[string]struct {
		change func(*Snapshot)
		goal   Goal
		want   int
	}{
		"the commit changed the healthy stack":   {nil, Goal{Revision: "bbbb"}, CodeHealthy},
		"the commit changed the failed stack":    {nil, Goal{Revision: "aaaa"}, CodeFailed},
		"a named stack counts though unchanged":  {nil, Goal{Revision: "bbbb", Stack: "blog"}, CodeFailed},
		"without a commit all stacks count":      {nil, Goal{}, CodeFailed},
		"the commit changed no stack":            {moveOn, Goal{Revision: "dddd"}, CodeHealthy},
		"a skipped commit may have changed any":  {moveOn, Goal{Revision: "cccc"}, CodeFailed},
		"the commit was not fetched yet":         {nil, Goal{Revision: "eeee"}, CodeTimeout},
		"the failed stack is of another source":  {otherSource, Goal{Source: "stacks"}, CodeHealthy},
		"the failed stack is of the same source": {otherSource, Goal{Source: "blogs"}, CodeFailed},
	} {
		shot := shopAndFailedBlog()
		if test.change != nil {
			test.change(&shot)
		}
		if got := codeOf(shot, test.goal); got != test.want {
			t.Errorf("%s: code %d, want %d", claim, got, test.want)
		}
	}
}

func TestAWaitForACommitWithAnInvalidListingIsRefused(t *testing.T) {
	shot := shopAndFailedBlog()
	status := &shot.Sources[0].Status
	status.Refused, status.RefusedReason = []swarm.Revision{rendered("cccc").Revision, rendered("dddd").Revision}, "gitswarm.yaml:1: unknown key"
	for claim, test := range map[string]struct {
		goal Goal
		want int
	}{
		"the newest commit":      {Goal{Revision: "dddd"}, CodeRefused},
		"an earlier one":         {Goal{Revision: "cccc"}, CodeRefused},
		"one stack of it":        {Goal{Revision: "dddd", Stack: "shop"}, CodeRefused},
		"a stack that it adds":   {Goal{Revision: "dddd", Stack: "new"}, CodeRefused},
		"whatever is the newest": {Goal{Stack: "shop"}, CodeRefused},
		"the last valid commit":  {Goal{Revision: "bbbb"}, CodeHealthy},
		"the fix, not fetched":   {Goal{Revision: "eeee"}, CodeTimeout},
		"an operator's scale":    {Goal{Stack: "shop", Accepted: true}, CodeHealthy},
	} {
		if got := codeOf(shot, test.goal); got != test.want {
			t.Errorf("%s: code %d, want %d", claim, got, test.want)
		}
	}
	status.RefusedReason = "" // a later commit fixed it
	if fixed, old := codeOf(shot, Goal{Stack: "shop"}), codeOf(shot, Goal{Revision: "dddd"}); fixed != CodeHealthy || old != CodeRefused {
		t.Errorf("after the fix: code %d for the stack, %d for the invalid commit", fixed, old)
	}
}
