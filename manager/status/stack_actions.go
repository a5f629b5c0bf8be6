package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/manual"
	"github.com/gitswarm/gitswarm/swarm"
)

// stackActions lists the operations that would have an effect on a stack in its current state.
func stackActions(r swarm.StackRecord, stack Stack) (kinds []ActionKind) {
	offer := func(kind ActionKind, applies bool) {
		if applies {
			kinds = append(kinds, kind)
		}
	}
	runs := !r.IsStopped() && !r.Removing && r.Accepted.Content != ""
	restartRefusal, _ := RestartRefusal(r)
	_, noTarget := manual.RollbackTarget(r, "")
	scalable := func(s Service) bool { return s.Mode == string(swarm.Replicated) && s.Starts == nil }

	offer(actionStart, r.IsStopped())
	offer(actionRetry, hasFailed(stack) && !r.Removing)
	offer(actionResume, isResumable(r, stack))
	offer(actionRestart, runs && restartRefusal == "")
	offer(actionUpdateImages, runs)
	offer(actionScale, runs && slices.ContainsFunc(stack.Services, scalable))
	offer(actionSuspend, stack.Suspended == "" && !stack.Detached && !r.Applied.Local() && !r.Removing)
	offer(actionRollback, runs && stack.Sync != RolledBack && noTarget == nil)
	offer(actionStop, runs && r.Preview == nil)
	return kinds
}

// nextAction returns what a stack needs from an operator, if anything. It is never a stop or a rollback.
func nextAction(r swarm.StackRecord, stack Stack) Action {
	switch {
	case r.IsStopped() && r.Stop.Restore != "": // the restore starts it
		return Action{}
	case r.IsStopped():
		return startStack(r.Name)
	case r.Problem != nil && r.Problem.Kind == swarm.ProblemApproval: // before a retry: the commit may be the fix
		return approve(r.Problem.Plan)
	case r.Rollout.HoldsCanary():
		return promote(r)
	case hasFailed(stack) && !r.Removing:
		return retry(r.Name)
	case isResumable(r, stack):
		return resume(r.Name)
	case stack.Runtime == RuntimeDown || stack.Runtime == RuntimeDegraded && stack.Sync != Rolling:
		return logs(r.Name)
	}
	return Action{}
}

func hasFailed(stack Stack) bool {
	return slices.Contains([]Sync{RolledBack, Failed, Paused, BuildFailed}, stack.Sync)
}

// isResumable excludes a stack that is being migrated from Docker, and an applied one without a source.
func isResumable(r swarm.StackRecord, stack Stack) bool {
	return r.Suspended != "" || stack.Suspended != "" && !stack.Detached && endHold(r).Kind == actionResume
}
