package changelog

import (
	"iter"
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

// IsLastHeldPart reports whether a stack is held only for the other stacks of its change, which have all accepted
// their parts. It outlasts the removal of its source, because they would otherwise wait for it forever.
func IsLastHeldPart(r swarm.StackRecord, stacks iter.Seq[*swarm.StackRecord]) bool {
	if !r.Held() || !r.Joint.Waits || !r.Problem.Hold.Opens.IsZero() {
		return false
	}
	shared := func(commit swarm.Revision) bool { return slices.Contains(r.Joint.Commits, commit) }
	awaited, awaitsPeer := r.Problem.Hold.After, false
	for other := range stacks {
		if other.Name == r.Name || other.Source != r.Source || !slices.ContainsFunc(other.Joint.Commits, shared) {
			continue
		}
		if other.Problem != nil {
			return false
		}
		awaitsPeer = awaitsPeer || awaited == "" || awaited == other.Name
	}
	return awaitsPeer
}
