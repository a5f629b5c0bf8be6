package changelog

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// followJoint corrects the state of a part for the other stacks that it deploys together with.
func (p *Part) followJoint(kind Kind, stack Stack, state State) State {
	deploysHead := kind == Commit || kind == Retry || kind == Rollback && p.To.Content == stack.Head.Content
	if !deploysHead || p.To.Revision != stack.Head.Revision {
		return state
	}
	released := p.Accepted() || p.State.Outcome == Running
	stalled := stack.Joint.StalledBy != ""
	gave := stack.Joint.MayReturn() && (p.Removes || slices.Contains(stack.Joint.Commits, p.To.Revision))
	cannotBegin := state.Outcome == Pending && stack.Rollout.Phase == swarm.PhaseWaiting
	awaitsReceiver := gave && (state.Outcome == Succeeded || p.Removes && state.Outcome == Running)
	switch {
	case stack.Held() && stack.Joint.Waits && released:
		return State{Outcome: RolledBack, Reason: stack.Problem.Text}
	case state.Outcome == Succeeded && stack.Joint.MayReturn() && !stalled:
		return State{Outcome: Running}
	case stalled && (awaitsReceiver || cannotBegin):
		return State{Outcome: Failed, Reason: "it deploys together with " + string(stack.Joint.StalledBy) + ", which has failed"}
	}
	return state
}

// resumes reports whether a rollout can go on that another stack's failure had stalled.
func resumes(before, after swarm.StackRecord) bool {
	return before.Joint.StalledBy != "" && after.Joint.StalledBy == "" && after.Problem == nil
}
