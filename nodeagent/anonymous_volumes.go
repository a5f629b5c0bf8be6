package nodeagent

import (
	"cmp"
	"context"
	"errors"
	"fmt"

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

// measureLineage returns the size of a lineage's anonymous volumes, or zero if they have no files. If an
// earlier release created its only container, the data is taken out of that container once it has exited.
// Until then, it counts as not empty.
func (a *Agent) measureLineage(ctx context.Context, id swarm.TaskID) (int64, error) {
	if a.runtime.copies == nil {
		return 0, nil
	}
	size, err := a.runtime.copies.MeasureLineage(ctx, id)
	if !errors.Is(err, runtime.ErrNoLineage) {
		return size, err
	}
	a.mu.Lock()
	w := a.workers[id]
	a.mu.Unlock()
	if w == nil {
		return 0, nil
	}
	w.mu.Lock()
	state, spec, task := w.seen.Container, w.spec, w.task
	w.mu.Unlock()
	switch {
	case state == converge.Running:
		return 1, nil
	case state != converge.Exited:
		return 0, nil
	case spec == nil:
		return 0, fmt.Errorf("read the anonymous volumes of %s: its definition is not on the node", id)
	}
	c := runtime.Container{ID: id, Spec: *spec, SpecDigest: task.Spec, Service: task.Service, Slot: task.Slot, Lineage: id}
	if err := a.runtime.SaveAnonymousVolumes(ctx, c); err != nil {
		return 0, err
	}
	if size, err = a.runtime.copies.MeasureLineage(ctx, id); errors.Is(err, runtime.ErrNoLineage) {
		return 0, nil
	}
	return size, err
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
