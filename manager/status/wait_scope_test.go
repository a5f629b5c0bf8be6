package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// shopAndFailedBlog returns a snapshot in which shop is healthy at commit bbbb and blog failed at
// commit aaaa.
func shopAndFailedBlog() Snapshot {
	at := func(digits string, phase swarm.Phase) swarm.StackRecord {
		r := rendered(digits)
		return swarm.StackRecord{Head: r, Accepted: r, Healthy: r, Rollout: swarm.Rollout{ID: 1, To: r, Phase: phase}}
	}
	snap := oneStackOf(at("bbbb", swarm.PhaseHealthy), runningTask("bbbb", swarm.TaskHealthy))
	blog := at("aaaa", swarm.PhaseFailed)
	blog.Name, blog.Source = "blog", "stacks"
	snap.Stacks = append(snap.Stacks, blog)
	return snap
}

func codeOf(snap Snapshot, goal Goal) int {
	var seen Progress
	seen.Add(snap, goal.Revision)
	outcome, _, ended := snap.JudgeAll(goal, seen)
	if !ended {
		return CodeTimeout
	}
	return outcome.Code
}

func TestWaitConsidersOnlyItsOwnStacks(t *testing.T) {
	advance := func(snap *Snapshot) {
		snap.Sources[0].Status = swarm.SourceStatus{Head: rendered("dddd").Revision, Overtaken: []swarm.Revision{rendered("cccc").Revision}}
	}
	otherSource := func(snap *Snapshot) {
		snap.Sources, snap.Stacks[1].Source = append(snap.Sources, swarm.Source{ID: "blogs"}), "blogs"
	}
	for name, test := range map[string]struct {
		change func(*Snapshot)
		goal   Goal
		want   int
	}{
		"the commit changed the healthy stack":   {nil, Goal{Revision: "bbbb"}, CodeHealthy},
		"the commit changed the failed stack":    {nil, Goal{Revision: "aaaa"}, CodeFailed},
		"a named stack counts even if unchanged": {nil, Goal{Revision: "bbbb", Stack: "blog"}, CodeFailed},
		"without a commit all stacks count":      {nil, Goal{}, CodeFailed},
		"the commit changed no stack":            {advance, Goal{Revision: "dddd"}, CodeHealthy},
		"a skipped commit may have changed any":  {advance, Goal{Revision: "cccc"}, CodeFailed},
		"the commit was not fetched yet":         {nil, Goal{Revision: "eeee"}, CodeTimeout},
		"failed stack in another source":         {otherSource, Goal{Source: "stacks"}, CodeHealthy},
		"failed stack in the same source":        {otherSource, Goal{Source: "blogs"}, CodeFailed},
	} {
		snap := shopAndFailedBlog()
		if test.change != nil {
			test.change(&snap)
		}
		if got := codeOf(snap, test.goal); got != test.want {
			t.Errorf("%s: got code %d, want %d", name, got, test.want)
		}
	}
}

func TestWaitForCommitWithInvalidConfigIsRefused(t *testing.T) {
	snap := shopAndFailedBlog()
	status := &snap.Sources[0].Status
	status.Refused, status.RefusedReason = []swarm.Revision{rendered("cccc").Revision, rendered("dddd").Revision}, "gitswarm.yaml:1: unknown key"
	for name, test := range map[string]struct {
		goal Goal
		want int
	}{
		"the newest commit":     {Goal{Revision: "dddd"}, CodeRefused},
		"an earlier commit":     {Goal{Revision: "cccc"}, CodeRefused},
		"an existing stack":     {Goal{Revision: "dddd", Stack: "shop"}, CodeRefused},
		"a new stack":           {Goal{Revision: "dddd", Stack: "new"}, CodeRefused},
		"no revision given":     {Goal{Stack: "shop"}, CodeRefused},
		"the last valid commit": {Goal{Revision: "bbbb"}, CodeHealthy},
		"an unfetched fix":      {Goal{Revision: "eeee"}, CodeTimeout},
		"a scale command":       {Goal{Stack: "shop", Accepted: true}, CodeHealthy},
	} {
		if got := codeOf(snap, test.goal); got != test.want {
			t.Errorf("%s: got code %d, want %d", name, got, test.want)
		}
	}
	status.RefusedReason = "" // a later commit fixed it
	if fixed, old := codeOf(snap, Goal{Stack: "shop"}), codeOf(snap, Goal{Revision: "dddd"}); fixed != CodeHealthy || old != CodeRefused {
		t.Errorf("after the fix: code %d for the stack, %d for the invalid commit", fixed, old)
	}
}

func TestFailingHealthCheckIsReportedOnTimeoutButNotAsProgress(t *testing.T) {
	next := rendered("bbbb")
	task := runningTask("bbbb", swarm.TaskStarting)
	task.Status.Message = "health check fails: connection refused after 3 ms"
	snapshot := oneStackOf(swarm.StackRecord{Head: next, Accepted: next, Rollout: swarm.Rollout{ID: 1, To: next, Phase: swarm.PhaseProgressing}}, task)

	const reason = "web.1 health check fails: connection refused after 3 ms"
	if _, progress, _ := snapshot.JudgeAll(Goal{}, Progress{}); len(progress) != 1 || strings.Contains(progress[0], reason) {
		t.Errorf("progress = %q, want one line without the output of the health check", progress)
	}
	if pending := snapshot.Pending(Goal{}, Progress{}); len(pending) != 1 || !strings.Contains(pending[0], reason) {
		t.Errorf("pending = %q, want one line with %q", pending, reason)
	}

	snapshot.Nodes[0].State = swarm.NodeDown
	if pending := snapshot.Pending(Goal{}, Progress{}); len(pending) != 1 || strings.Contains(pending[0], reason) {
		t.Errorf("pending = %q, want one line without the last report of a node that is down", pending)
	}
}

func TestUpWaitsForTheRetryOfFilesThatFailed(t *testing.T) {
	snap := awaitingBuild(swarm.Build{})
	r := &snap.Stacks[0]
	r.Accepted = swarm.Rendered{Revision: "applied@sha1:0fc7607", Content: "failed"}
	r.Head, r.Problem, r.Applied = r.Accepted, nil, &swarm.Applied{Dir: "/home/ana/shop"}
	r.Rollout = swarm.Rollout{ID: 2, From: r.Healthy, To: r.Accepted, Phase: swarm.PhaseRolledBack}
	goal := Goal{Accepted: true, After: 2}
	if outcome, ended := snap.Judge(*r, goal, Progress{}); ended {
		t.Errorf("the wait ended before the retry began: %+v", outcome)
	}
	r.Quarantine = []swarm.Quarantined{{Content: r.Accepted.Content}}
	if outcome, ended := snap.Judge(*r, goal, Progress{}); !ended || outcome.Code != CodeHealthy {
		t.Errorf("a command on the revision that runs got %+v, ended = %t", outcome, ended)
	}
}

func TestWaitForACommitNamesNoMissingSourceOrHead(t *testing.T) {
	snap := shopAndFailedBlog()
	snap.Sources[0].Status, snap.Stacks[1].Source = swarm.SourceStatus{}, ""
	got := strings.Join(snap.Pending(Goal{Revision: "eeee"}, Progress{}), "\n")
	if want := "source stacks has not fetched any commit yet\neeee has not been fetched yet"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
