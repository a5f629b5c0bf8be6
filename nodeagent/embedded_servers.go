package nodeagent

import (
	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// An all-in-one image starts a database server from its own entrypoint, which no metadata shows. The node finds
// PostgreSQL among the processes instead. MySQL and MongoDB need no such help, because they use file locks.

// postgresFinder finds the data directories of the PostgreSQL servers in a running container.
type postgresFinder interface {
	PostgresDirs(swarm.TaskID) []string
}

// embeddedServer is what a service's containers were last seen to run. It also covers the time in which a
// restarted container has not started its server yet.
type embeddedServer struct {
	spec swarm.Digest
	dirs []string
}

// otherEmbeddedServer is like otherServer for two containers of a service whose image embeds PostgreSQL. The
// caller must hold the agent's writers lock.
func (w *worker) otherEmbeddedServer(task swarm.AssignedTask, spec *swarm.TaskSpec) swarm.TaskID {
	a := w.agent
	if a.runtime.postgres == nil || !runsAsDeclared(task, spec) {
		return ""
	}
	for _, other := range a.everyone() {
		other.mu.Lock()
		otherTask, otherSpec, runs := other.task, other.spec, other.starting || other.seen.Container == converge.Running
		other.mu.Unlock()
		if other == w || !runs || otherTask.Service != task.Service || !runsAsDeclared(otherTask, otherSpec) {
			continue
		}
		dirs := a.embeddedDirs(otherTask)
		files := dbserver.Embedded(spec, dirs).Files(task.ID.VolumeStack(task.Service))
		opened := dbserver.Embedded(otherSpec, dirs).Files(otherTask.ID.VolumeStack(otherTask.Service))
		if common, same := dbserver.Common(files, opened); same && !common.Varies("Task") {
			return other.id
		}
	}
	return ""
}

// embeddedDirs returns the data directories that a task's container has opened, or is about to open.
func (a *Agent) embeddedDirs(task swarm.AssignedTask) []string {
	if known, found := a.embedded[task.Service]; found && known.spec == task.Spec {
		return known.dirs
	}
	dirs := a.runtime.postgres.PostgresDirs(task.ID)
	if len(dirs) > 0 {
		if a.embedded == nil {
			a.embedded = map[swarm.ServiceID]embeddedServer{}
		}
		a.embedded[task.Service] = embeddedServer{task.Spec, dirs}
	}
	return dirs
}

// runsAsDeclared reports whether a task runs its service's own command on the service's volumes.
func runsAsDeclared(task swarm.AssignedTask, spec *swarm.TaskSpec) bool {
	if spec == nil || len(spec.Mounts) == 0 || spec.ForRestore() || task.ID.IsPreStart() {
		return false
	}
	return spec.Once == nil || spec.Once.Entrypoint == nil && spec.Once.Command == nil
}
