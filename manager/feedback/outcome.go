package feedback

import (
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Outcome returns the status to post for a commit that has no record, based on the stacks that it changed.
// Failure reasons can quote container output, so they are included only if the reasons flag is set.
func Outcome(snap status.Snapshot, commit string, reasons bool) forge.CommitState {
	if state, ok := buildState(snap, commit, reasons); ok {
		return state
	}
	var progress status.Progress
	progress.Add(snap, commit)
	goal := status.Goal{Revision: commit}
	var analyses []swarm.Analysis
	pending := "rollout in progress"
	for _, record := range snap.Stacks {
		if record.Removing || record.Head.Revision.Commit() == commit {
			goal.Stacks = append(goal.Stacks, record.Name)
		}
		if r := record.Rollout; r.To.Revision.Commit() == commit {
			analyses = append(analyses, r.Analyses...)
			if r.HoldsCanary() {
				pending = "canary in progress" // without counts: forges limit the number of statuses per commit
			}
		}
	}
	if len(goal.Stacks) == 0 {
		return forge.CommitState{State: forge.Success, Text: "no stacks changed"}
	}

	outcome, _, ended := snap.JudgeAll(goal, progress)
	state := forge.CommitState{State: forge.Failure, Text: outcome.Word + evidence(analyses, true) + "; run `gitswarm status` for details"}
	switch {
	case !ended:
		return forge.CommitState{State: forge.Pending, Text: pending}
	case outcome.Code == status.CodeHealthy:
		return forge.CommitState{State: forge.Success, Text: healthyText(goal.Stacks) + evidence(analyses, false)}
	case outcome.Code == status.CodeHeld:
		state.State = forge.Pending
	}
	if reasons || outcome.Word == string(swarm.ProblemHeld) { // a hold quotes no output
		state.Text = outcome.Text
	}
	return state
}

func healthyText(stacks []swarm.StackName) string {
	if len(stacks) == 1 {
		return "stack " + string(stacks[0]) + " is healthy"
	}
	return "all changed stacks are healthy"
}

// evidence returns the request counts of the first analysis with the given result, as a suffix for
// a status text, or "". Forges have no room for more than one.
func evidence(analyses []swarm.Analysis, failed bool) string {
	for _, a := range analyses {
		if a.Failed == failed && a.Traffic.New.Requests > 0 {
			return " (" + a.Service + ": " + a.Traffic.String() + ")"
		}
	}
	return ""
}
