package status

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// judgeSucceeded checks that what a part deployed, or its successor, is still serving.
func (w wait) judgeSucceeded(r swarm.StackRecord, change changelog.Change, part *changelog.Part) (Outcome, bool) {
	switch {
	case part.Removes && !slices.Contains(w.seen.dropped, r.Source):
		return outcomeOf(change, part)
	case w.goal.Revision != "":
		return w.judgeSucceededCommit(r, change, part)
	case r.IsStopped():
		return w.judgeCurrent(r)
	}
	return w.judgeServices(r)
}

// judgeSucceededCommit never reports a hold, a refusal or a failed rollout: those belong to later changes,
// even if the stack's newest commit is still this one.
func (w wait) judgeSucceededCommit(r swarm.StackRecord, change changelog.Change, part *changelog.Part) (Outcome, bool) {
	name := fmt.Sprintf("%s: %s", r.Name, part.To.Revision.Short())
	superseded := func(why string) (Outcome, bool) {
		return Outcome{CodeSuperseded, "superseded", name + " was healthy but " + why}, true
	}
	isNewest := Matches(r.Head.Revision, w.goal.Revision)
	unaffected := part.State.Cause == changelog.Unchanged && w.goal.Stack == ""
	halted := r.Suspended != "" || changelog.OfPhase(r.Rollout.Phase, "").Outcome == changelog.Failed
	switch {
	case w.undone(r, change, part):
		why := "has been undone, and the stack runs " + Target(r).Revision.Short()
		if r.Head.Revision == part.To.Revision && r.Problem != nil && r.Problem.Kind == swarm.ProblemQuarantine {
			why += "; to deploy it again → gitswarm retry " + string(r.Name)
		}
		return superseded(why)
	case r.Leaves() && !r.Rollout.Handover.Failed:
		return superseded("the stack is being removed")
	case r.IsStopped() && unaffected:
		return Outcome{CodeHealthy, "stopped", w.judgeStopped(r).Text}, true
	case r.IsStopped():
		return superseded("the stack is stopped → gitswarm start " + string(r.Name))
	case isNewest:
		blocked := r.Problem != nil && r.Problem.Kind == swarm.ProblemWaiting
		if current, ended := w.judgeCurrent(r); !ended && !blocked { // such as the rollout of a new secret
			return current, false
		}
		if !halted { // otherwise the replicas may never converge
			return w.judgeServices(r)
		}
	}
	switch runtime := w.stackOf(r).Runtime; {
	case runtime == RuntimeHealthy:
		return Outcome{CodeHealthy, "healthy", name + " healthy"}, true
	case !isNewest:
		return superseded(fmt.Sprintf("was superseded by %s, which is %s", r.Head.Revision.Short(), runtime))
	case runtime == RuntimeUnknown:
		return w.judgeServices(r)
	default:
		return superseded(fmt.Sprintf("the stack is now %s → gitswarm status %s", runtime, r.Name))
	}
}

// undone reports whether a stack runs neither a commit that has succeeded nor one of its descendants.
func (w wait) undone(r swarm.StackRecord, change changelog.Change, part *changelog.Part) bool {
	target := Target(r)
	if target.Content == part.To.Content || target.Revision == part.To.Revision {
		return false
	}
	noDescendant := Matches(r.Head.Revision, w.goal.Revision) || slices.Contains(w.seen.dropped, r.Source)
	if noDescendant || r.Applied != nil || quarantined(r, part.To) {
		return true
	}
	// A rollback quarantines only the revision that it leaves, and not those that it skips.
	running, _ := w.Changes.CommitResult(r.Source, target.Revision.Commit())
	return running.Began.Before(change.Began) && slices.ContainsFunc(r.Quarantine, swarm.Quarantined.IsManual)
}
