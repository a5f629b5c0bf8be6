package nodeagent

import (
	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// otherServer returns the task whose database server has opened the files that the given task's server would
// open, or "". Nothing in an assignment or a Compose file turns this check off. The locks of a database do not
// replace it: PostgreSQL's holds a process ID, which means nothing in another container.
func (w *worker) otherServer(task swarm.AssignedTask, spec *swarm.TaskSpec) swarm.TaskID {
	server, files := serverOf(task, spec)
	if len(files) == 0 {
		return ""
	}
	for _, other := range w.agent.everyone() {
		other.mu.Lock()
		otherTask, otherSpec, runs := other.task, other.spec, other.starting || other.seen.Container == converge.Running
		other.mu.Unlock()
		if other == w || !runs {
			continue
		}
		rival, opened := serverOf(otherTask, otherSpec)
		common, same := dbserver.Common(files, opened)
		if same && !common.Varies("Task") && (otherTask.Service == task.Service || server.Rivals(rival)) {
			return other.id
		}
	}
	return ""
}

// serverOf returns a task's database server and its files. A restore's task works on a staged copy instead.
func serverOf(task swarm.AssignedTask, spec *swarm.TaskSpec) (dbserver.Server, []dbserver.Files) {
	if spec == nil || spec.ForRestore() {
		return dbserver.Server{}, nil
	}
	server, _ := dbserver.OfTask(spec, task.Database, task.Job)
	return server, server.Files(task.ID.VolumeStack(task.Service))
}
