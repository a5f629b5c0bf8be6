package status

import (
	"iter"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// commitLog is a snapshot with the records of its commits.
type commitLog struct {
	changelog.Reader
	snap    Snapshot
	shop    *swarm.StackRecord
	commits []*changelog.Change
}

// newCommitLog returns a cluster in which shop runs commit aaaa.
func newCommitLog() *commitLog {
	l := &commitLog{snap: oneStackOf(swarm.StackRecord{})}
	l.snap.Changes, l.shop = l, &l.snap.Stacks[0]
	l.deploy("aaaa")
	return l
}

func (l *commitLog) record(hash string, state changelog.State, stacks ...swarm.StackName) *changelog.Change {
	id, to := len(l.commits)+1, rendered(hash)
	c := &changelog.Change{
		ID: changelog.ID(id), Kind: changelog.Commit, Source: "stacks", Revision: to.Revision, Began: time.Unix(int64(id), 0),
	}
	for _, stack := range stacks {
		c.Parts = append(c.Parts, &changelog.Part{Stack: stack, Key: string(stack), To: to, State: state})
	}
	l.commits, l.snap.Sources[0].Status.Head = append(l.commits, c), to.Revision
	return c
}

func (l *commitLog) deploy(hash string) {
	l.record(hash, changelog.State{Outcome: changelog.Succeeded}, "shop")
	l.shop.Head = rendered(hash)
	l.run(hash)
}

func (l *commitLog) run(hash string) {
	to := rendered(hash)
	l.shop.Accepted, l.shop.Healthy = to, to
	l.shop.Rollout = swarm.Rollout{ID: l.shop.Rollout.ID + 1, To: to, Phase: swarm.PhaseHealthy}
	l.snap.Tasks["shop"] = []swarm.Task{runningTask(hash, swarm.TaskHealthy)}
}

func (l *commitLog) CommitResult(_ swarm.SourceID, hash string) (changelog.Change, bool) {
	for _, c := range l.commits {
		if Matches(c.Revision, hash) {
			return *c, true
		}
	}
	return changelog.Change{}, false
}

func (l *commitLog) ChangesUnder(key string) iter.Seq[*changelog.Change] {
	unrelated := func(c *changelog.Change) bool { return !slices.Contains(c.Keys(), key) }
	return slices.Values(slices.DeleteFunc(slices.Clone(l.commits), unrelated))
}

func (l *commitLog) OpenChanges(stack swarm.StackName) (open []changelog.Change) {
	for c := range l.ChangesUnder(string(stack)) {
		if !c.Part(stack).State.Outcome.Final() {
			open = append(open, *c)
		}
	}
	return open
}

// wantExit expects CodeTimeout for a wait that continues.
func (l *commitLog) wantExit(t *testing.T, stack swarm.StackName, hash string, want int) Outcome {
	t.Helper()
	var seen Progress
	seen.Add(l.snap, hash)
	got, pending, ended := l.snap.JudgeAll(Goal{Stack: stack, Revision: hash}, seen)
	if !ended {
		got = TimedOut(Outcome{}, pending)
	}
	if got.Code != want {
		t.Errorf("wait for %s in stack %q = %+v, want exit code %d", hash, stack, got, want)
	}
	return got
}

func TestASkippedCommitIsSupersededIfItsStackIsGone(t *testing.T) {
	snap := newCommitLog().snap
	var seen Progress
	seen.Add(snap, "bbbb")
	seen.Pass("stacks")
	seen.Changed("extra")
	for stack, want := range map[swarm.StackName]int{"": CodeSuperseded, "extra": CodeSuperseded, "shop": CodeHealthy} {
		if got, _, ended := snap.JudgeAll(Goal{Stack: stack, Revision: "bbbb"}, seen); !ended || got.Code != want {
			t.Errorf("wait for stack %q = %+v, want exit code %d", stack, got, want)
		}
	}
}

func TestASucceededCommitExitsWithZeroWhileItRuns(t *testing.T) {
	problem := func(kind swarm.ProblemKind) func(*commitLog) {
		return func(l *commitLog) { l.shop.Problem = &swarm.Problem{Kind: kind, Hold: swarm.Hold{Blocked: true}} }
	}
	variables := func(phase swarm.Phase) func(*commitLog) {
		return func(l *commitLog) {
			l.shop.Head.Content = "with other variables"
			l.shop.Accepted, l.shop.Rollout = l.shop.Head, swarm.Rollout{ID: 9, To: l.shop.Head, Phase: phase}
		}
	}
	rollback := func(l *commitLog) {
		l.shop.Quarantine = []swarm.Quarantined{{Revision: l.shop.Head.Revision, Content: l.shop.Head.Content, Manual: true}}
		problem(swarm.ProblemQuarantine)(l)
		l.run("aaaa")
	}
	for name, test := range map[string]struct {
		then func(*commitLog)
		want int
	}{
		"stack suspended":       {func(l *commitLog) { l.shop.Suspended = "freeze" }, CodeHealthy},
		"source suspended":      {func(l *commitLog) { l.snap.Sources[0].Suspended = "freeze" }, CodeHealthy},
		"later commit":          {func(l *commitLog) { l.deploy("cccc") }, CodeHealthy},
		"grant revoked":         {problem(swarm.ProblemPolicy), CodeHealthy},
		"secret removed":        {problem(swarm.ProblemWaiting), CodeHealthy},
		"variables refused":     {problem(swarm.ProblemLoad), CodeHealthy},
		"variables unapproved":  {problem(swarm.ProblemApproval), CodeHealthy},
		"variables held":        {problem(swarm.ProblemHeld), CodeHealthy},
		"variables rolled back": {variables(swarm.PhaseRolledBack), CodeHealthy},
		"variables paused":      {variables(swarm.PhasePaused), CodeHealthy},
		"variables rolling out": {variables(swarm.PhaseProgressing), CodeTimeout},
		"replica missing":       {func(l *commitLog) { l.snap.Tasks = nil }, CodeTimeout},
		"suspended and down":    {func(l *commitLog) { l.shop.Suspended, l.snap.Tasks = "freeze", nil }, CodeSuperseded},
		"rolled back":           {rollback, CodeSuperseded},
		"skipped by a rollback": {func(l *commitLog) { l.deploy("cccc"); rollback(l) }, CodeSuperseded},
		"stopped":               {func(l *commitLog) { l.shop.Stop.At = time.Unix(9, 0) }, CodeSuperseded},
		"being removed":         {func(l *commitLog) { l.shop.Removing = true }, CodeSuperseded},
		"replaced by an apply": {func(l *commitLog) {
			l.shop.Head, l.shop.Applied = rendered("cccc"), &swarm.Applied{}
			l.run("cccc")
		}, CodeSuperseded},
	} {
		t.Run(name, func(t *testing.T) {
			l := newCommitLog()
			l.deploy("bbbb")
			test.then(l)
			l.wantExit(t, "", "bbbb", test.want)
			l.wantExit(t, "shop", "bbbb", test.want)
		})
	}
}

func TestARefusedCommitStaysRefused(t *testing.T) {
	l := newCommitLog()
	l.record("bbbb", changelog.State{}).Refusal = "unsigned" // the source no longer lists it
	l.record("cccc", changelog.State{Outcome: changelog.Failed, Cause: changelog.Refused}, "shop")
	l.shop.Head, l.shop.Problem = rendered("cccc"), &swarm.Problem{Kind: swarm.ProblemLoad}
	l.shop.VariablesPending, l.snap.Sources[0].Suspended = true, "freeze"
	l.wantExit(t, "", "bbbb", CodeRefused)
	l.wantExit(t, "", "cccc", CodeRefused)
}

func TestACommitIsNotBlamedForAStackThatIsLoadedAgainLater(t *testing.T) {
	l := newCommitLog()
	recorded := l.record("bbbb", changelog.State{}).Began
	l.shop.Head, l.shop.Problem = rendered("bbbb"), &swarm.Problem{Kind: swarm.ProblemPolicy, Since: recorded.Add(time.Hour)}
	l.wantExit(t, "", "bbbb", CodeHealthy)

	l.shop.Problem.Since = recorded.Add(-time.Hour) // before an upgrade
	l.wantExit(t, "", "bbbb", CodeRefused)
}

func TestAWaitForAFormerNameFollowsTheRename(t *testing.T) {
	l := newCommitLog()
	l.record("bbbb", changelog.State{Outcome: changelog.Waiting, Cause: changelog.Unapproved}, "store")
	l.snap.Stacks = append(l.snap.Stacks, swarm.StackRecord{
		Name: "store", Source: "stacks", Head: rendered("bbbb"), Transfer: &swarm.Transfer{From: "shop"},
	})
	l.wantExit(t, "shop", "bbbb", CodeHeld)
}

func TestACommitOnTopOfAFailedOneHasFailedInThatStack(t *testing.T) {
	l := newCommitLog()
	l.record("bbbb", changelog.State{Outcome: changelog.RolledBack}, "shop")
	l.record("cccc", changelog.State{}) // changes only the README
	l.deploy("dddd")
	l.wantExit(t, "shop", "cccc", CodeFailed)
	l.wantExit(t, "", "cccc", CodeHealthy)
}

func TestAWaitReportsTheApprovalOfAnEarlierCommitThatItDependsOn(t *testing.T) {
	l := newCommitLog()
	l.record("bbbb", changelog.State{Outcome: changelog.Waiting, Cause: changelog.Unapproved}, "shop")
	l.shop.Head = swarm.Rendered{Revision: rendered("bbbb").Revision} // a removal
	l.shop.Problem = &swarm.Problem{Kind: swarm.ProblemApproval, Plan: "p-1"}
	l.record("cccc", changelog.State{Outcome: changelog.Pending}, "store")
	next := rendered("cccc")
	l.snap.Stacks = append(l.snap.Stacks, swarm.StackRecord{
		Name: "store", Source: "stacks", Head: next, Accepted: next,
		Rollout: swarm.Rollout{ID: 1, To: next, Phase: swarm.PhaseWaiting, Why: "shop has its port"},
	})
	for _, stack := range []swarm.StackName{"", "store"} {
		if got := l.wantExit(t, stack, "cccc", CodeHeld); !strings.HasSuffix(got.Text, "gitswarm approve p-1") {
			t.Errorf("the wait ended with %q, want the command that approves", got.Text)
		}
	}
}

func TestAResumedCommitIgnoresAStackThatItDidNotChange(t *testing.T) {
	l := newCommitLog()
	l.shop.Head, l.shop.Applied = rendered("bbbb"), &swarm.Applied{}
	l.shop.Problem = &swarm.Problem{Kind: swarm.ProblemApplied, Since: time.Unix(5, 0)}
	l.record("bbbb", changelog.State{}).Began = time.Unix(9, 0)
	l.wantExit(t, "", "bbbb", CodeHealthy)

	l.commits = l.commits[1:] // as if the commit had reached the stack before an upgrade
	l.wantExit(t, "", "bbbb", CodeHeld)
}
