package dispatcher

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// reports is what agents said and the log does not know yet. It is written
// together: the first word at once, and what comes meanwhile after it.
type reports struct {
	store Store
	log   *slog.Logger
	news  chan struct{} // there are some

	mu      sync.Mutex
	tasks   map[swarm.TaskID]swarm.TaskStatus
	drained map[swarm.TaskID]bool
	removed []swarm.KeptVolume
}

func newReports(store Store, log *slog.Logger) *reports {
	return &reports{
		store: store, log: log,
		news:    make(chan struct{}, 1),
		tasks:   make(map[swarm.TaskID]swarm.TaskStatus),
		drained: make(map[swarm.TaskID]bool),
	}
}

func (r *reports) report(task swarm.TaskID, status swarm.TaskStatus) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known, waits := r.tasks[task]; waits && known.State > status.State {
		return
	}
	r.tasks[task] = status
	r.notify()
}

func (r *reports) drain(task swarm.TaskID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.drained[task] = true
	r.notify()
}

// remove notes that a volume is gone. An agent may say so again and again while
// the log takes nothing.
func (r *reports) remove(volume swarm.KeptVolume) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !slices.ContainsFunc(r.removed, func(other swarm.KeptVolume) bool { return other.ID == volume.ID && other.Node == volume.Node }) {
		r.removed = append(r.removed, volume)
	}
	r.notify()
}

func (r *reports) notify() {
	select {
	case r.news <- struct{}{}:
	default:
	}
}

// proposeAgain is the pause after a write to the log failed.
const proposeAgain = 100 * time.Millisecond

// run writes what agents said into the log until ctx ends.
func (r *reports) run(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.news:
		}

		view := r.store.View()
		batch, dropped := r.take(view)
		err := r.propose(ctx, batch, dropped)
		if err == nil {
			continue
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}

		r.log.Error("failed to write task statuses; will retry", "tasks", len(batch.Tasks), "err", err)
		r.restore(batch, dropped)
		if err := sleep.For(ctx, proposeAgain); err != nil {
			return err
		}
	}
}

func (r *reports) propose(ctx context.Context, batch store.ReportStatus, dropped []swarm.KeptVolume) error {
	if len(batch.Tasks) > 0 {
		if _, err := r.store.Propose(ctx, store.Command{ReportStatus: &batch}); err != nil {
			return err
		}
	}
	if len(dropped) > 0 {
		if _, err := r.store.Propose(ctx, store.Command{DropVolumes: dropped}); err != nil {
			return err
		}
	}
	return nil
}

// maxReports bounds the reports of one command.
const maxReports = 1000

// take returns the next commands and forgets what they carry. The view tells
// what a drained task's status is.
func (r *reports) take(view *store.View) (batch store.ReportStatus, dropped []swarm.KeptVolume) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for task, status := range r.tasks {
		if len(batch.Tasks) == maxReports {
			r.notify()
			break
		}
		status.Drained = r.drained[task]
		batch.Tasks = append(batch.Tasks, store.TaskReport{Task: task, Status: status})
		delete(r.tasks, task)
		delete(r.drained, task)
	}
	for id := range r.drained {
		if _, waits := r.tasks[id]; waits {
			continue
		}
		if task, known := view.Task(id); known && task.Status.State.Live() {
			task.Status.Drained = true
			batch.Tasks = append(batch.Tasks, store.TaskReport{Task: id, Status: task.Status})
		}
		delete(r.drained, id)
	}
	slices.SortFunc(batch.Tasks, func(a, b store.TaskReport) int {
		if a.Task < b.Task {
			return -1
		}
		return 1
	})
	dropped, r.removed = r.removed, nil
	return batch, dropped
}

// restore takes back what could not be written.
func (r *reports) restore(batch store.ReportStatus, dropped []swarm.KeptVolume) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, report := range batch.Tasks {
		if report.Status.Drained {
			r.drained[report.Task] = true
		}
		if _, newer := r.tasks[report.Task]; !newer {
			r.tasks[report.Task] = report.Status
		}
	}
	r.removed = append(r.removed, dropped...)
	r.notify()
}
