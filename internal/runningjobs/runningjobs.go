// Package runningjobs decides which tasks a planned operation must leave alone, because stopping them would
// interrupt a job or a migration. Such work cannot be resumed, and half a migration is worse than a late
// drain. The package has no side effects.
package runningjobs

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Stack is the state of one stack.
type Stack struct {
	Accepted, Healthy *swarm.Stack // either may be nil
	Tasks             []swarm.Task // including pre_start steps
	Up                func(swarm.NodeID) bool
}

// Needing returns the job that stopping a task would interrupt. That is the task itself, or a job or
// pre_start step that depends on its service, directly or not.
//
// Cron jobs and one-off commands keep only themselves in place. Their runs may overlap without end, so
// their dependencies would never move.
func (s Stack) Needing(task swarm.Task) (job swarm.Task, found bool) {
	if task.Job || task.Run != nil {
		return task, s.runs(task)
	}
	if !task.Status.State.Running() || task.Desired != swarm.DesiredRun {
		return job, false
	}
	for _, job := range s.Tasks {
		keepsDependencies := job.Job && (job.Run == nil || job.IsPreStart())
		if keepsDependencies && s.runs(job) && s.dependsOn(job.Service.Name(), task.Service.Name()) {
			return job, true
		}
	}
	return job, false
}

// runs reports whether a job may have begun. Its node may have started it without having reported that yet.
func (s Stack) runs(job swarm.Task) bool {
	return job.Desired == swarm.DesiredRun && job.Status.State.Live() && job.Node != "" && s.Up(job.Node)
}

func (s Stack) dependsOn(service, dependency string) bool {
	reached := []string{service}
	for i := 0; i < len(reached); i++ {
		definition, found := s.Accepted.Service(reached[i])
		if !found {
			definition, _ = s.Healthy.Service(reached[i])
		}
		for _, next := range definition.DependsOn {
			if !slices.Contains(reached, next.Service) {
				reached = append(reached, next.Service)
			}
		}
	}
	return slices.Contains(reached[1:], dependency)
}
