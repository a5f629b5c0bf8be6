package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/swarm"
)

// judgeCurrent evaluates the stack's current state.
func (w wait) judgeCurrent(r swarm.StackRecord) (outcome Outcome, ok bool) {
	source, _ := w.source(r.Source)
	if w.goal.Revision != "" {
		if ended, ok := w.judgeRevision(r); ok {
			return ended, true
		}
		if !w.seen.sources[r.Source] && detached(r, source) {
			return Outcome{CodeHeld, "detached", string(r.Name) + ": " + detachedProblem(r).Text}, true
		}
		if !w.seen.sources[r.Source] {
			return Outcome{Text: unseenText(source, w.goal)}, false
		}
	}
	if handover := r.Rollout.Handover; r.Removing && handover.Failed {
		return Outcome{CodeFailed, "failed", fmt.Sprintf("%s: not removed: %s", r.Name, handover.Why)}, true
	}
	if r.Leaves() && r.Rollout.Handover.Blocked {
		return blockedMoveOutcome(string(r.Name)+": the removal", r.Rollout.Handover), true
	}
	if r.Removing {
		outcome, ok := heldOutcome(r, source)
		if !ok {
			outcome.Text = fmt.Sprintf("%s is being removed", r.Name)
		}
		return outcome, ok
	}
	if r.IsStopped() {
		return w.judgeStopped(r), true
	}
	if w.goal.Accepted || w.goal.Variables && ranInstead(r, source) {
		return w.judgeAsked(r, source)
	}
	return w.judgeNewest(r, source)
}

// judgeRevision evaluates a revision that is over: history remembers it, or
// a newer commit took the stack. A revision that did not touch the stack is
// evaluated by the stack's current state.
func (w wait) judgeRevision(r swarm.StackRecord) (Outcome, bool) {
	if Matches(r.Head.Revision, w.goal.Revision) {
		return Outcome{}, false
	}
	for _, ended := range r.History {
		if Matches(ended.To.Revision, w.goal.Revision) && ended.ID > w.goal.After {
			return w.endedOutcome(r, ended)
		}
	}
	if w.seen.stacks[r.Name] || slices.Contains(w.seen.dropped, r.Source) {
		text := fmt.Sprintf("%s: %s was superseded by %s", r.Name, w.goal.Revision, r.Head.Revision.Short())
		return Outcome{CodeSuperseded, "superseded", text}, true
	}
	return Outcome{}, false
}

func (w wait) endedOutcome(r swarm.StackRecord, ended swarm.Ended) (Outcome, bool) {
	text := fmt.Sprintf("%s: %s %s", r.Name, ended.To.Revision.Short(), ended.Phase)
	if ended.Why != "" {
		text += ": " + ended.Why
	}
	switch ended.Phase {
	case swarm.PhaseHealthy:
		undone := slices.Contains(w.seen.dropped, r.Source) || quarantined(r, ended.To)
		if undone && Target(r).Content != ended.To.Content {
			text = fmt.Sprintf("%s: %s was healthy but has been undone, and the stack runs %s", r.Name, ended.To.Revision.Short(), Target(r).Revision.Short())
			return Outcome{CodeSuperseded, "superseded", text}, true
		}
		if now := w.stackOf(r); now.Runtime != RuntimeHealthy {
			text = fmt.Sprintf("%s: %s was healthy but was superseded by %s, which is %s", r.Name, ended.To.Revision.Short(), r.Head.Revision.Short(), now.Runtime)
			return Outcome{CodeSuperseded, "superseded", text}, true
		}
		return Outcome{CodeHealthy, "healthy", text}, true
	case swarm.PhaseSuperseded:
		return Outcome{CodeSuperseded, "superseded", text}, true
	case swarm.PhaseFailed, swarm.PhaseRolledBack:
		return Outcome{CodeFailed, string(ended.Phase), text}, true
	}
	return Outcome{}, false
}

// judgeNewest evaluates the newest commit that touched the stack.
func (w wait) judgeNewest(r swarm.StackRecord, source swarm.Source) (Outcome, bool) {
	if outcome, ok := heldOutcome(r, source); ok {
		return outcome, true
	}
	if why, command := UndeployedVariables(r, source); why != "" {
		return Outcome{CodeHeld, "held", fmt.Sprintf("%s: %s → %s", r.Name, why, command)}, true
	}
	if w.awaitsRendering(r, source) {
		return Outcome{Text: pendingVariablesText(r, source)}, false
	}
	if r.AwaitsBuild() {
		return w.judgeBuild(r)
	}
	if r.Problem != nil {
		outcome, ok := problemOutcome(r)
		if w.cannotHaveVolume(r) {
			outcome, ok = refusedOutcome(r), true
		}
		if why := changelog.VariablesWarning(r); why != "" && w.goal.Variables {
			outcome.Text = fmt.Sprintf("%s: %s\n%s", r.Name, why, outcome.Text)
		}
		return outcome, ok
	}
	if r.Rollout.To.Key() != r.Accepted.Key() && quarantined(r, r.Accepted) { // what runs was restarted since
		why := lastFailure(r).Why
		return Outcome{CodeFailed, "rolled-back", fmt.Sprintf("%s: %s was rolled back: %s", r.Name, r.Accepted.Revision.Short(), why)}, true
	}
	if r.Rollout.To.Key() != r.Accepted.Key() || r.Rollout.Phase == swarm.PhaseNone {
		return Outcome{Text: fmt.Sprintf("%s: %s is accepted, waiting for its rollout to start", r.Name, r.Accepted.Revision.Short())}, false
	}
	return w.judgeRollout(r)
}

// judgeAsked evaluates what an operator asked for: a restart, another number
// of replicas, another revision. An older rollout that failed is none of it.
func (w wait) judgeAsked(r swarm.StackRecord, source swarm.Source) (Outcome, bool) {
	switch {
	case len(w.goal.Services) > 0 && w.goal.After > r.Rollout.ID: // no rollout concerns the request
		return w.judgeServices(r)
	case w.goal.IgnoreBuilds || len(w.goal.Services) > 0: // commands that start builds wait for the whole stack
	case awaitsRequestedBuild(r):
		return w.judgeBuild(r)
	case r.Preview != nil && r.Held() && !r.Problem.Hold.Blocked:
		return Outcome{Text: fmt.Sprintf("%s: %s", r.Name, r.Problem.Text)}, false
	case manual.ApplyRefused(r), r.Preview != nil && r.Problem != nil && r.Problem.Kind != swarm.ProblemQuarantine:
		return refusedOutcome(r), true
	}
	begun := r.Rollout.To.Key() == r.Accepted.Key() || quarantined(r, r.Accepted)
	released := r.Rollout.Phase == swarm.PhaseRolledBack && !quarantined(r, r.Accepted) && r.Rollout.Again.IsZero()
	retried := r.Applied.Local() || r.Accepted.Content != r.Healthy.Content && source.Suspended == "" // `up` or a pull asked for the same content again
	predatesRequest := begun && r.Rollout.ID <= w.goal.After
	if predatesRequest && released && retried && !r.Frozen() {
		return Outcome{Text: fmt.Sprintf("%s: %s is about to be retried", r.Name, r.Accepted.Revision.Short())}, false
	}
	if predatesRequest && r.Rollout.Phase.Ended() {
		if outcome, ok := w.judgeServices(r); ok {
			return outcome, true
		}
	}
	if outcome, ok := heldOutcome(r, source); ok && (!begun || w.restartDue(r)) {
		return outcome, true
	}
	if !begun {
		return Outcome{Text: fmt.Sprintf("%s: %s is accepted, waiting for its rollout to start", r.Name, r.Accepted.Revision.Short())}, false
	}
	return w.judgeRollout(r)
}

// restartDue reports whether a restart was asked for that no task knows of yet.
func (w wait) restartDue(r swarm.StackRecord) bool {
	content, _ := w.ContentOf(Target(r))
	return content != nil && slices.ContainsFunc(content.Services, func(service swarm.Service) bool {
		w := w.wantedOf(r, service, w.Tasks[r.Name])
		return w.generation > w.reached
	})
}

// judgeRollout evaluates the stack's rollout, and what runs once that is
// over.
func (w wait) judgeRollout(r swarm.StackRecord) (Outcome, bool) {
	rollout := r.Rollout
	name := fmt.Sprintf("%s: %s", r.Name, rollout.To.Revision.Short())
	if changelog.OfRollout(rollout).Outcome == changelog.Waiting {
		return blockedMoveOutcome(name, rollout.Handover), true
	}
	switch rollout.Phase {
	case swarm.PhaseFailed, swarm.PhaseRolledBack, swarm.PhasePaused:
		if rollout.ID > w.goal.After {
			return Outcome{CodeFailed, string(rollout.Phase), fmt.Sprintf("%s %s: %s", name, rollout.Phase, rollout.Why)}, true
		}
		if !w.goal.Accepted {
			return Outcome{Text: name + " is about to be retried"}, false
		}
		return w.judgeServices(r)
	case swarm.PhaseWaiting:
		if outcome, found := w.revertedUpgradeOutcome(r); found {
			return outcome, true
		}
		return Outcome{Text: fmt.Sprintf("%s is waiting: %s", name, rollout.Why)}, false
	case swarm.PhaseHealthy:
		return w.judgeServices(r)
	case swarm.PhaseProgressing:
		if outcome, found := w.incompleteDataOutcome(r); found {
			return outcome, true
		}
	}
	return Outcome{Text: string(r.Name) + ": " + w.progress(r, w.stackOf(r))}, false
}

func blockedMoveOutcome(subject string, handover swarm.Handover) Outcome {
	return Outcome{CodeHeld, "held", fmt.Sprintf("%s is waiting: %s → gitswarm status %s", subject, handover.Why, handover.Peer)}
}

func heldOutcome(r swarm.StackRecord, source swarm.Source) (Outcome, bool) {
	why, command := r.Suspended, "gitswarm stack resume "+string(r.Name)
	if why == "" {
		why, command = source.Suspended, "gitswarm source inspect "+string(r.Source)
	}
	if why == "" {
		return Outcome{}, false
	}
	return Outcome{CodeHeld, "suspended", fmt.Sprintf("%s: suspended: %s → %s", r.Name, why, command)}, true
}

// cannotHaveVolume reports whether a stack waits for a volume or a former name that only a person can
// free. That is not yet certain while another stack of the source waits, for example for an image: its
// commit may give the volume up.
func (w wait) cannotHaveVolume(r swarm.StackRecord) bool {
	waits := func(r swarm.StackRecord) bool { return r.Problem != nil && r.Problem.Kind == swarm.ProblemWaiting }
	forVolume := func(r swarm.StackRecord) bool {
		return slices.ContainsFunc(r.Problem.Refuse, func(f swarm.Finding) bool { return strings.HasPrefix(f.Rule, "volumes.") || f.Rule == "x-gitswarm.was" })
	}
	return waits(r) && forVolume(r) && !slices.ContainsFunc(w.Stacks, func(other swarm.StackRecord) bool {
		return other.Source == r.Source && waits(other) && !forVolume(other)
	})
}

func refusedOutcome(r swarm.StackRecord) Outcome {
	return Outcome{CodeRefused, "refused", fmt.Sprintf("%s: %s refused: %s", r.Name, r.Head.Revision.Short(), refusal(r.Problem))}
}

func problemOutcome(r swarm.StackRecord) (Outcome, bool) {
	text := fmt.Sprintf("%s: %s %s", r.Name, r.Head.Revision.Short(), r.Problem.Kind)
	switch r.Problem.Kind {
	case swarm.ProblemLoad, swarm.ProblemPolicy:
		return refusedOutcome(r), true
	case swarm.ProblemApproval:
		problem := waitProblem(r)
		return Outcome{CodeHeld, "approval", fmt.Sprintf("%s: %s → %s", r.Name, problem.Text, problem.Action.command)}, true
	case swarm.ProblemHeld:
		return holdOutcome(r)
	case swarm.ProblemApplied:
		return Outcome{CodeHeld, "suspended", fmt.Sprintf("%s: %s → %s", r.Name, heldBack(r), r.EndHold())}, true
	case swarm.ProblemQuarantine:
		return Outcome{CodeFailed, "quarantined", fmt.Sprintf("%s: %s", text, r.Problem.Text)}, true
	}
	return Outcome{Text: fmt.Sprintf("%s: %s", text, r.Problem.Text)}, false
}
