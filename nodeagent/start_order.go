package nodeagent

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	dependencyPollInterval = 100 * time.Millisecond

	// dependencyTimeout limits the wait for dependencies, because a service may be useful without
	// them.
	dependencyTimeout = 5 * time.Minute
	// unpreparedTimeout replaces dependencyTimeout when a dependency is still missing its image or
	// secrets. It is shorter because the dependency may be unable to fetch them for as long as the
	// managers are down.
	unpreparedTimeout = 10 * time.Second
)

// awaitDependencies enforces depends_on after a reboot. It delays a restarting task until each
// dependency that is also restarting on this node has met its condition or exited.
func (w *worker) awaitDependencies(ctx context.Context) error {
	w.mu.Lock()
	task, revived := w.task, w.seen.Again
	w.mu.Unlock()
	for began, reported := time.Now(), swarm.TaskID(""); revived && time.Since(began) < dependencyTimeout; {
		pending := w.agent.pendingDependency(task, time.Since(began))
		if pending == "" {
			break
		}
		if pending != reported {
			reported = pending
			w.reportWaiting("is waiting for " + string(pending) + ", which is starting again after its node rebooted")
		}
		if err := sleep.For(ctx, dependencyPollInterval); err != nil {
			return err
		}
	}
	return nil
}

// pendingDependency returns the ID of a dependency that the given task must still wait for, or "".
func (a *Agent) pendingDependency(task swarm.AssignedTask, waited time.Duration) (pending swarm.TaskID) {
	for _, dependency := range task.DependsOn {
		service := swarm.NewServiceID(task.Service.Stack(), dependency.Service)
		for _, other := range a.everyone() {
			if (pending == "" || other.id < pending) && other.holdsBack(service, dependency.Condition, waited) {
				pending = other.id
			}
		}
	}
	return pending
}

// holdsBack reports whether a task that depends on the given service must wait for w. It must if w
// is a replica of that service, is restarting after a reboot and has not met the depends_on
// condition yet.
func (w *worker) holdsBack(service swarm.ServiceID, condition swarm.Condition, waited time.Duration) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	wanted := w.want != nil && w.want.Desired == swarm.DesiredRun
	switch {
	case w.task.Service != service || w.task.Run || !wanted || !w.seen.Recovering || w.seen.Over():
		return false
	case w.seen.Container == converge.Running:
		return condition == swarm.ServiceHealthy
	}
	return w.seen.Fetched || waited < unpreparedTimeout
}
