package nodeagent

import (
	"cmp"
	"context"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// watchFirstWrites reports at once that a container has begun to write to an implicit volume. Until the
// managers know that, they would start its replica elsewhere if the node failed.
func (a *Agent) watchFirstWrites(ctx context.Context) error {
	if a.runtime.copies == nil {
		return nil
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-a.runtime.copies.FirstWrites():
		}
		for _, w := range a.everyone() {
			if w.examineVolumes(ctx, func(seen converge.Observed) bool { return seen.Container == converge.Running }) {
				poke(w.wake)
			}
		}
	}
}

// examineNewVolumes examines the implicit volumes of a container that has just started or been adopted.
func (w *worker) examineNewVolumes(ctx context.Context) {
	w.examineVolumes(ctx, func(seen converge.Observed) bool {
		final := !seen.Last.State.Live() && seen.Last.Writes.Examined // what is written later is another task's
		return !seen.Writes.Examined && !final
	})
}

// withFinalWrites adds to the report of a container's end what it wrote last, as many programs do when they stop.
func (w *worker) withFinalWrites(ctx context.Context, status swarm.TaskStatus) swarm.TaskStatus {
	if status.State.Live() || !w.examineVolumes(ctx, func(converge.Observed) bool { return true }) {
		return status
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	status.Writes = status.Writes.With(w.seen.Writes)
	w.seen.Last.Writes = status.Writes
	return status
}

// examineVolumes looks at the implicit volumes of a container that has run, if that is due, and reports
// whether it has learned something.
func (w *worker) examineVolumes(ctx context.Context, due func(converge.Observed) bool) (changed bool) {
	w.mu.Lock()
	implicit, seen, files := w.task.Implicit, w.seen, cmp.Or(w.spec, &swarm.TaskSpec{}).Files
	w.mu.Unlock()
	hasRun := seen.Container == converge.Running || seen.Container == converge.Exited
	if len(implicit) == 0 || !hasRun || w.agent.runtime.copies == nil || !due(seen) {
		return false
	}
	writes, err := w.agent.runtime.copies.ExamineVolumes(ctx, w.id, implicit, files)
	if err != nil {
		w.agent.log.Error("failed to examine a container's anonymous volumes", "task", w.id, "err", err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	before := w.seen.Writes
	w.seen.Writes = before.With(writes)
	return w.seen.Writes != before
}
