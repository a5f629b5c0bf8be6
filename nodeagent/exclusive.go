package nodeagent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

const exclusivePollInterval = 50 * time.Millisecond

// awaitExclusiveAccess enforces the single-writer rule: it delays a task that would be a second
// writer of a volume or data directory. It blocks while a conflicting container is running on this
// node, even one that has been told to stop. The caller must call the returned function once its
// own container is running or has failed to start.
func (w *worker) awaitExclusiveAccess(ctx context.Context) (started func(), err error) {
	for reported := swarm.TaskID(""); ; {
		other := w.tryExclusiveAccess()
		if other == "" {
			return func() { w.setStarting(false) }, nil
		}
		if other != reported {
			reported = other
			w.reportWaiting(fmt.Sprintf("is waiting for %s to stop, because both write the same data", other))
		}
		if err := sleep.For(ctx, exclusivePollInterval); err != nil {
			return nil, err
		}
	}
}

// tryExclusiveAccess returns the ID of a task that conflicts with w. If there is no conflict, it
// marks w as starting and returns "".
func (w *worker) tryExclusiveAccess() swarm.TaskID {
	w.agent.writers.Lock()
	defer w.agent.writers.Unlock()
	w.mu.Lock()
	task, spec := w.task, w.spec
	w.mu.Unlock()
	if task.Exclusive || task.ExclusiveLineage {
		for _, other := range w.agent.everyone() {
			if other != w && (task.Exclusive && other.conflictsWith(task, spec) || task.ExclusiveLineage && other.usesLineage(lineageOf(task))) {
				return other.id
			}
		}
	}
	if other := w.otherServer(task, spec); other != "" {
		return other
	}
	if other := w.otherEmbeddedServer(task, spec); other != "" {
		return other
	}
	w.setStarting(true)
	return ""
}

func (w *worker) setStarting(starting bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.starting = starting
}

// conflictsWith reports whether w's container must exit before the given task can start. Some
// containers are meant to write the same data concurrently: services that share a volume, replicas
// added by an operator, and one-off commands. Such a container blocks only the task that replaces
// it, unless it is the same database in another stack.
func (w *worker) conflictsWith(task swarm.AssignedTask, spec *swarm.TaskSpec) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.task.Run && !w.task.Exclusive || !w.starting && w.seen.Container != converge.Running {
		return false
	}
	sameService := w.task.Service == task.Service
	if w.spec == nil { // the container's spec is unknown, so assume conflicts only within its service
		return sameService && (w.task.Slot == task.Slot || w.want == nil)
	}
	starting, running := writerOf(task, spec), writerOf(w.task, w.spec)
	if len(starting.Shared(running)) == 0 {
		return false
	}
	if sameService {
		return w.task.Slot == task.Slot || w.want == nil || w.want.Desired > swarm.DesiredRun
	}
	_, sameDatabase := starting.Conflict(running, task.DataPaths)
	return w.task.Exclusive && (sameDatabase && !w.task.Job || w.want == nil || w.want.Desired == swarm.DesiredRemove)
}

// DataDirectories returns the host directories in which the node's containers keep their data, sorted.
// The agent may be nil.
func DataDirectories(a *Agent) (dirs []string) {
	if a == nil {
		return nil
	}
	for _, w := range a.everyone() {
		w.mu.Lock()
		if w.spec != nil && w.want != nil && w.want.Desired <= swarm.DesiredRun && len(w.task.DataPaths) > 0 {
			for _, mount := range w.spec.DataDirectories(w.task.DataPaths) {
				dirs = append(dirs, mount.Source)
			}
		}
		w.mu.Unlock()
	}
	slices.Sort(dirs)
	return slices.Compact(dirs)
}

func writerOf(task swarm.AssignedTask, spec *swarm.TaskSpec) swarm.Writer {
	return swarm.Writer{Stack: task.Service.Stack(), Spec: new(spec.WithVolumeIDs(task.ID.VolumeStack(task.Service)))}
}
