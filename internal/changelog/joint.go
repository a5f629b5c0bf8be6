package changelog

import "github.com/gitswarm/gitswarm/swarm"

// followJoint corrects the state of a part for the other stacks that it deploys together with.
func (p *Part) followJoint(kind Kind, stack Stack, state State) State {
	if kind != Commit && kind != Retry || p.To.Revision != stack.Head.Revision {
		return state
	}
	released := p.Accepted() || p.State.Outcome == Running
	switch {
	case stack.Held() && stack.Joint.Waits && released:
		return State{Outcome: RolledBack, Reason: stack.Problem.Text}
	case state.Outcome == Succeeded && stack.Joint.MayReturn():
		return State{Outcome: Running}
	case state.Outcome == Pending && stack.Joint.StalledBy != "":
		return State{Outcome: Failed, Reason: "it deploys together with " + string(stack.Joint.StalledBy) + ", which has failed"}
	}
	return state
}

// resumes reports whether a rollout can go on that another stack's failure had stalled.
func resumes(before, after swarm.StackRecord) bool {
	return before.Joint.StalledBy != "" && after.Joint.StalledBy == "" && after.Problem == nil
}
