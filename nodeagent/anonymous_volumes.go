package nodeagent

import (
	"cmp"
	"context"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// lineageOf returns the ID under which the node keeps a task's anonymous volumes. It is empty for a
// one-off task, whose volumes end with its container.
func lineageOf(task swarm.AssignedTask) swarm.TaskID {
	if task.Run {
		return ""
	}
	return cmp.Or(task.Lineage, task.ID)
}

// saveAnonymousVolumes prepares the removal of a container that is created again after a reboot. A
// failure does not keep the replica down.
func (a *Agent) saveAnonymousVolumes(ctx context.Context, c runtime.Container) {
	if err := a.runtime.SaveAnonymousVolumes(ctx, c); err != nil {
		a.log.Error("failed to save the data in a container's image volumes", "task", c.ID, "err", err)
	}
}

// pruneAnonymousVolumes deletes the anonymous volumes of the lineages that have no task left.
func (a *Agent) pruneAnonymousVolumes() {
	a.mu.Lock()
	heard := a.heard
	a.mu.Unlock()
	if !heard {
		return
	}
	err := a.runtime.PruneAnonymousVolumes(func() (lineages []swarm.TaskID) {
		for _, w := range a.everyone() {
			w.mu.Lock()
			lineages = append(lineages, cmp.Or(w.task.Lineage, w.id))
			w.mu.Unlock()
		}
		return lineages
	})
	if err != nil {
		a.log.Error("failed to remove unused anonymous volumes", "err", err)
	}
}

// usesLineage reports whether w's container runs on the anonymous volumes of a lineage.
func (w *worker) usesLineage(lineage swarm.TaskID) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return lineageOf(w.task) == lineage && (w.starting || w.seen.Container == converge.Running)
}
