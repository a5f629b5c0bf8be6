// Package revive restarts services that gave up because of their data, after that data has been
// replaced. It only decides; the caller proposes the result.
package revive

import "github.com/gitswarm/gitswarm/swarm"

// Desires returns the changes that excuse every end of a service's replicas. The reconciler replaces
// an excused task regardless of the restart policy, and does not count it toward max_attempts. Jobs
// do not run again, and a service that is scaled to 0 stays stopped.
func Desires(tasks []swarm.Task, service swarm.ServiceID, reason string) []swarm.Desire {
	var desires []swarm.Desire
	for _, task := range tasks {
		// A task that was stopped on request needs no excuse, and must still show what a stopped stack ran.
		exited := !task.Status.State.Live() && task.Desired <= swarm.DesiredRun
		if task.Service == service && !task.Job && exited && task.Excused == "" {
			desires = append(desires, swarm.Desire{Task: task.ID, Excused: reason})
		}
	}
	return desires
}
