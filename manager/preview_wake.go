package manager

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// isWaking reports whether a deployed stack of a preview has a service that has yet to start again. Its record does
// not show that, because no rollout ends an idle period. A service that has failed is not awaited, so that a crash
// loop cannot hold the commits of other stacks.
func (r *renderer) isWaking(ctx context.Context, view *store.View, record swarm.StackRecord) bool {
	if record.Preview == nil || record.IsIdle() || record.IsStopped() {
		return false
	}
	stack, err := r.content(ctx, record.Healthy.Content)
	if err != nil || stack == nil { // the stack's own reconciliation reports the error
		return false
	}
	tasks := view.Tasks(record.Name)
	return slices.ContainsFunc(stack.Services, func(service swarm.Service) bool {
		replicas, _ := record.ReplicasOf(&service)
		stoppedWhileIdle := replicas > 0 && service.Mode == swarm.Replicated && !stack.Awaits(service.Name)
		return stoppedWhileIdle && !slices.ContainsFunc(tasks, func(task swarm.Task) bool {
			return task.Service.Name() == service.Name && task.Run == nil && hasStartResult(task)
		})
	})
}

// hasStartResult reports whether a replica works now, or has ended by itself.
func hasStartResult(task swarm.Task) bool {
	switch task.Status.State {
	case swarm.TaskHealthy:
		return task.Desired == swarm.DesiredRun
	case swarm.TaskComplete, swarm.TaskFailed, swarm.TaskRejected:
		return true
	}
	return false
}
