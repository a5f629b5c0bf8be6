package changelog

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// maxText bounds a reason or summary in bytes.
const maxText = 2000

// Bounded shortens a text to the length that a record may have.
func Bounded(text string) string {
	if len(text) <= maxText {
		return text
	}
	return strings.ToValidUTF8(text[:maxText], "") + "…"
}

// Stack is what the state has of a stack.
type Stack struct {
	swarm.StackRecord              // zero if the stack does not exist
	Variables         swarm.Digest // the stored ones
	Now               time.Time    // of the command that is applied
}

// Follow returns an open part of a change of the given kind, brought up to date with its stack.
func Follow(kind Kind, part Part, stack Stack) Part {
	if stack.Name != "" {
		part.Key = KeyOf(stack.StackRecord)
	}
	before := part
	state := part.followJoint(kind, stack, part.follow(kind, stack))
	part.keepEarlierPlan(before)
	part.noteTouched(before, stack)
	proceeds := state.Outcome == Pending || state.Outcome == Running
	scalesAnyway := kind == Scale && !stack.IsStopped()
	if proceeds && stack.Frozen() && !stack.Leaves() && !scalesAnyway {
		state = State{Waiting, Suspended, "the stack is suspended or stopped"}
	}
	state.Reason = Bounded(state.Reason)
	part.State = state
	return part
}

// noteTouched sets Touched once. A rollout that takes over the replicas of another has touched them from its start,
// but may then wait for a backup, which must count as made before the part.
func (p *Part) noteTouched(before Part, stack Stack) {
	rollout := stack.Rollout
	if !p.Touched.IsZero() || !p.carriedOutBy(rollout) || rollout.Phase == swarm.PhaseWaiting {
		return
	}
	p.Touched = rollout.Touched
	if tookOver := rollout.Touched.Equal(rollout.Began); tookOver && before.Rollout == rollout.ID {
		p.Touched = stack.Now
	}
}

// carriedOutBy reports whether a rollout deploys the part.
func (p *Part) carriedOutBy(rollout swarm.Rollout) bool {
	return p.Accepted() && rollout.ID >= p.FirstRollout && rollout.To.Content == p.To.Content
}

func (p *Part) follow(kind Kind, stack Stack) State {
	switch {
	case p.Removes:
		return p.followRemoval(stack)
	case stack.Name == "", stack.Removing && stack.Problem == nil:
		return State{Outcome: Superseded, Reason: "the stack was removed or renamed"}
	case kind == Scale:
		return p.followScale(stack)
	case kind == Restart, kind == Repair:
		return p.followRestart(stack)
	case kind == Variables:
		return p.followVariables(stack)
	case !p.Accepted():
		return p.followHead(kind, stack)
	}
	return p.followAccepted(stack)
}

func (p *Part) followRemoval(stack Stack) State {
	switch {
	case stack.Name == "":
		return State{Outcome: Succeeded}
	case stack.Removing && stack.Rollout.Handover.Failed:
		return State{Outcome: Failed, Reason: stack.Rollout.Handover.Why}
	case stack.Removing && stack.Rollout.Handover.Blocked:
		return State{Waiting, Held, stack.Rollout.Handover.Why}
	case stack.Removing:
		return State{Outcome: Running}
	case stack.Problem == nil, stack.Head.Revision != p.To.Revision:
		return State{Outcome: Superseded}
	}
	return p.blockedBy(stack)
}

func (p *Part) followScale(stack Stack) State {
	for service, wanted := range p.Replicas {
		_, ends := stack.ScaleEnds[service]
		if replicas, scaled := stack.Scale[service]; !scaled || ends || replicas != wanted {
			return State{Outcome: Superseded}
		}
	}
	return State{Outcome: Running, Cause: Settling}
}

// followRestart follows whichever rollout replaces the containers, even that of a later commit. If that
// one fails, the reconciler still restarts the revision that it returns to.
func (p *Part) followRestart(stack Stack) State {
	rollout := stack.Rollout
	if state := OfRollout(rollout); state.Outcome == Waiting && rollout.Phase == swarm.PhaseWaiting {
		return state
	}
	if rollout.ID < p.FirstRollout || rollout.To.Content != p.To.Content {
		return State{Outcome: Running, Cause: Settling}
	}
	p.Rollout = rollout.ID
	return OfRollout(rollout)
}

// followVariables follows whichever revision is rendered with the part's variables.
func (p *Part) followVariables(stack Stack) State {
	switch wanted := p.To.Variables; {
	case stack.Accepted.Content != "" && stack.Accepted.Variables == wanted:
		if !p.Accepted() || p.To.Content != stack.Accepted.Content {
			p.Accept(variablesAttempt(stack.StackRecord), stack.StackRecord)
		}
		return p.followAccepted(stack)
	case p.Accepted():
		return p.followAccepted(stack)
	case stack.Variables != wanted && (stack.Head.Variables != wanted || stack.VariablesPending): // not if a refusal took them back
		return State{Outcome: Superseded}
	case stack.Applied != nil:
		return State{Waiting, Held, "the new variables are not deployed until the stack is applied again or follows git"}
	case stack.VariablesPending, stack.Problem == nil:
		return State{Outcome: Pending}
	case p.isBehindFailedBuild(stack):
		return waitingForRepair(stack.StackRecord)
	}
	return p.variablesBlockedBy(stack)
}

// followHead follows a revision until it is accepted. Builds, secrets and variables may still change its content.
func (p *Part) followHead(kind Kind, stack Stack) State {
	if stack.Head.Revision != p.To.Revision {
		return State{Outcome: Superseded}
	}
	if p.To = stack.Head; stack.Problem != nil {
		return p.blockedBy(stack)
	}
	p.Accept(kind, stack.StackRecord)
	return p.followAccepted(stack)
}

// Accept ties the part to the stack's accepted revision. If the last rollout had the same content, the
// part shares its result, unless the change asks for another attempt.
func (p *Part) Accept(kind Kind, stack swarm.StackRecord) {
	last := stack.Rollout
	inProgress := last.Phase == swarm.PhaseWaiting || last.Phase == swarm.PhaseProgressing
	sharesFailure := (kind == Commit || kind == Variables) && last.Phase != swarm.PhaseHealthy
	p.To, p.FirstRollout = stack.Accepted, last.ID+1
	if last.ID > 0 && last.To.Content == p.To.Content && (inProgress || sharesFailure) {
		p.FirstRollout = last.ID
	}
}

func (p *Part) followAccepted(stack Stack) State {
	rollout, content := stack.Rollout, p.To.Content
	begun := p.carriedOutBy(rollout)
	quarantine := slices.IndexFunc(stack.Quarantine, func(q swarm.Quarantined) bool { return q.Content == content })
	switch replaced := stack.Accepted.Content != content; {
	case replaced && begun && rollout.Phase == swarm.PhaseRollingBack:
		return State{Outcome: RolledBack, Reason: rollout.Why}
	case replaced && quarantine >= 0:
		return State{Outcome: RolledBack, Reason: stack.Quarantine[quarantine].Why}
	case replaced:
		return State{Outcome: Superseded}
	case begun:
		p.Rollout = rollout.ID
		return OfRollout(rollout)
	case quarantine >= 0:
		return State{Failed, Quarantined, stack.Quarantine[quarantine].Why}
	case rollout.To.Content != content:
		return State{Outcome: Pending}
	}
	return withoutRollout(stack)
}

// withoutRollout returns the state of a part whose content an earlier rollout had already.
func withoutRollout(stack Stack) State {
	last := stack.Rollout
	serving := stack.Told == "" || stack.Told == string(swarm.PhaseHealthy)
	stuck := (last.Phase == swarm.PhaseFailed || last.Phase == swarm.PhasePaused) && !last.Again.After(last.Over)
	switch {
	case last.Withdrawn && last.Handover.Failed:
		return State{Outcome: Failed, Reason: last.Handover.Why}
	case last.Phase == swarm.PhaseHealthy && serving:
		return State{Outcome: Succeeded, Cause: Unchanged}
	case last.Phase == swarm.PhaseHealthy, stuck:
		return State{Outcome: Running, Cause: Settling}
	}
	return State{Outcome: Pending}
}

// OfRollout returns the state of the part that a rollout carries out.
func OfRollout(rollout swarm.Rollout) State {
	idle := rollout.Phase == swarm.PhaseWaiting || rollout.Phase == swarm.PhaseProgressing && rollout.Handover.Ready
	if idle && rollout.Handover.Blocked {
		return State{Waiting, Held, rollout.Handover.Why}
	}
	return OfPhase(rollout.Phase, rollout.Why)
}

// OfPhase returns the state of a part whose rollout is in the given phase.
func OfPhase(phase swarm.Phase, why string) State {
	switch phase {
	case swarm.PhaseProgressing, swarm.PhaseRollingBack:
		return State{Outcome: Running}
	case swarm.PhaseHealthy:
		return State{Outcome: Succeeded}
	case swarm.PhaseFailed:
		return State{Outcome: Failed, Reason: why}
	case swarm.PhasePaused:
		return State{Failed, Paused, why}
	case swarm.PhaseRolledBack:
		return State{Outcome: RolledBack, Reason: why}
	default: // a rollout that a retry has superseded is followed by another one
		return State{Outcome: Pending, Reason: why}
	}
}

// blockedBy returns the state of a part that the stack's problem keeps from being accepted.
func (p *Part) blockedBy(stack Stack) State {
	if stack.Problem.Superseded {
		return State{Outcome: Superseded, Reason: stack.Problem.Text}
	}
	switch problem := stack.Problem; problem.Kind {
	case swarm.ProblemLoad, swarm.ProblemPolicy:
		return State{Failed, Refused, refusalOf(problem)}
	case swarm.ProblemQuarantine:
		return State{Failed, Quarantined, problem.Text}
	case swarm.ProblemBuildFailed:
		return State{Failed, BuildFailed, problem.Text}
	case swarm.ProblemBuilding:
		return State{Outcome: Pending, Cause: Building}
	case swarm.ProblemApproval:
		p.Risks, p.Approval = problem.Risks, Approval{Plan: problem.Plan}
		return State{Waiting, Unapproved, problem.Text}
	case swarm.ProblemApplied:
		return State{Waiting, Suspended, problem.Text}
	case swarm.ProblemHeld:
		if problem.Hold.Failed {
			return State{Outcome: Failed, Reason: problem.Text}
		}
		expedited := stack.Gate != nil && stack.Gate.Expedited
		if expedited || problem.Hold.Opens.IsZero() && !problem.Hold.Blocked {
			return State{Pending, Held, problem.Text}
		}
		return State{Waiting, Held, problem.Text}
	default:
		return State{Outcome: Pending, Reason: problem.Text}
	}
}

// refusalOf returns the first reason for a refusal, with its file and line.
func refusalOf(problem *swarm.Problem) string {
	if len(problem.Refuse) == 0 || problem.Refuse[0].File == "" {
		return problem.Text
	}
	first := problem.Refuse[0]
	return fmt.Sprintf("%s:%d: %s", first.File, max(first.Line, 1), first.Text)
}
