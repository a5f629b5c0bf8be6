package outage

import "github.com/gitswarm/gitswarm/swarm"

// NextStatus returns what a working node reports next about a live task, and false if it has nothing
// to report. Containers become healthy at once and keep running; only pre_start steps end. A failure
// is why the node would refuse the task.
func NextStatus(task swarm.Task, failure string) (swarm.TaskStatus, bool) {
	next := swarm.TaskStatus{State: task.Status.State, Reloads: task.Status.Reloads, Drained: task.Status.Drained}
	switch {
	case task.Desired >= swarm.DesiredStop:
		next.State = swarm.TaskStopped
	case failure != "":
		next.State, next.Cause, next.Message = swarm.TaskRejected, swarm.CauseEnvironment, failure
	case task.Desired == swarm.DesiredDrain:
		next.Drained = true
	case task.Desired == swarm.DesiredPrepare:
		next.State = max(next.State, swarm.TaskPrepared)
	case task.IsPreStart():
		next.State, next.Exit = swarm.TaskComplete, new(0)
	default:
		next.State = swarm.TaskHealthy
		if task.Reload != nil {
			next.Reloads = task.Reload.Number
		}
	}
	return next, next.State != task.Status.State || next.Drained != task.Status.Drained || next.Reloads != task.Status.Reloads
}
