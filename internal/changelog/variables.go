package changelog

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// VariablesRule is the rule of the finding that VariablesWarning reads.
const VariablesRule = "variables"

// VariablesWarning explains why the running revision did not get new variables while the newest commit is
// blocked, or returns "".
func VariablesWarning(stack swarm.StackRecord) string {
	for _, f := range stack.Warnings {
		if f.Rule == VariablesRule {
			return f.Text
		}
	}
	return ""
}

// HeadRolledBackManually reports whether an operator has rolled back the stack's newest commit.
func HeadRolledBackManually(stack swarm.StackRecord) bool {
	return slices.ContainsFunc(stack.Quarantine, func(q swarm.Quarantined) bool {
		return q.Revision == stack.Head.Revision && q.IsManual()
	})
}

// variablesAttempt returns Retry if new variables have released the last rollout's content from the quarantine.
func variablesAttempt(stack swarm.StackRecord) Kind {
	last := stack.Rollout
	wasQuarantined := OfPhase(last.Phase, "").Outcome.Failure() && last.Again.IsZero() && last.From.Content != last.To.Content
	isQuarantined := slices.ContainsFunc(stack.Quarantine, func(q swarm.Quarantined) bool { return q.Content == last.To.Content })
	if wasQuarantined && !isQuarantined {
		return Retry
	}
	return Variables
}

// isBehindFailedBuild reports whether a build had failed before the part's variables were rendered. The part
// then waits until a build succeeds, and shares none of the failures.
func (p *Part) isBehindFailedBuild(stack Stack) bool {
	if p.State.Cause == BuildFailed {
		return stack.AwaitsBuild()
	}
	return stack.Problem.Kind == swarm.ProblemBuildFailed && p.State.Cause != Building
}

// waitingForRepair returns the state of variables that are behind a failed build.
func waitingForRepair(stack swarm.StackRecord) State {
	why := cmp.Or(VariablesWarning(stack), "they change no running service")
	return State{Waiting, BuildFailed, fmt.Sprintf("the variables are stored but not deployed: %s, and the newest commit "+
		"has not been built; see `gitswarm status %s`", why, stack.Name)}
}

// variablesBlockedBy returns the state of variables that only the newest commit has, which is blocked.
// If that commit was rolled back, they concern only the one that runs.
func (p *Part) variablesBlockedBy(stack Stack) State {
	last, running := stack.Rollout, stack.Accepted
	keepsContainers := last.Phase == swarm.PhasePaused || last.Phase == swarm.PhaseFailed || last.Groups != nil
	if running.Revision == stack.Head.Revision && stack.Healthy.Content != "" && !keepsContainers {
		running = stack.Healthy
	}
	if quarantined := stack.Problem.Kind == swarm.ProblemQuarantine; !quarantined || running.Revision == stack.Head.Revision {
		p.To.Revision, p.To.Content = stack.Head.Revision, stack.Head.Content
		if quarantined && stack.Head.Revision != stack.Healthy.Revision {
			return State{Failed, Quarantined, "the variables are stored, but do not repair this commit, which has failed; push a fix"}
		}
		return p.blockedBy(stack)
	}
	p.To.Revision, p.To.Content = running.Revision, running.Content
	switch why := VariablesWarning(stack.StackRecord); {
	case why != "":
		return State{Failed, Refused, why}
	case last.To.Content != p.To.Content && p.To.Revision != stack.Healthy.Revision:
		return State{Outcome: Pending} // the rollback has yet to begin
	case last.Phase == swarm.PhaseHealthy,
		last.Phase == swarm.PhaseRolledBack && last.Groups == nil && p.To.Revision == stack.Healthy.Revision:
		p.To.Content = stack.Healthy.Content
		return State{Outcome: Succeeded, Cause: Unchanged}
	}
	return OfPhase(last.Phase, last.Why)
}
