package nodeagent

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/internal/firststart"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// adopt finds what an earlier run of the agent left: its assignment, the tasks
// it knew, the containers that are there. Nothing is stopped or started yet.
func (a *Agent) adopt(ctx context.Context) error {
	if err := a.keep.open(); err != nil {
		return err
	}
	if err := a.managers.open(a.config.Managers); err != nil {
		a.log.Error("failed to read saved manager addresses; using the configured ones", "err", err)
	}
	if err := a.identity.open(); err != nil {
		a.log.Error("failed to read the cloned-node marker; the managers will detect a clone again", "err", err)
	}
	held, err := a.saves.record.read()
	if err != nil {
		a.log.Error("failed to read saved assignment; waiting for a manager to resend it", "err", err)
	}
	a.saves.saved = held.Index

	kept, err := a.keep.tasks()
	if err != nil {
		a.log.Error("failed to read some saved tasks", "err", err)
	}
	// The daemon already reads the agent, for usage samples and metrics, so workers are restored before they are shared.
	workers := make(map[swarm.TaskID]*worker)
	adopted := func(id swarm.TaskID) *worker {
		if workers[id] == nil {
			workers[id] = newWorker(a, id)
		}
		return workers[id]
	}
	for _, k := range kept {
		adopted(k.Task.ID).restore(k)
	}
	found, err := a.config.Runtime.List(ctx)
	if err != nil {
		return fmt.Errorf("list containers: %w", err)
	}
	fenced, pids := make(map[swarm.TaskID]bool), make(map[swarm.TaskID]int)
	for _, f := range found {
		adopted(f.ID).find(f)
		fenced[f.ID], pids[f.ID] = f.Exit != nil && f.Exit.Fenced, f.Pid
	}
	for _, task := range held.Assignment.Tasks {
		adopted(task.ID).assign(task, networksOf(held.Assignment, task.Addresses))
	}
	a.mu.Lock()
	a.held, a.workers = held, maps.Clone(workers)
	a.mu.Unlock()

	for _, task := range held.Assignment.Tasks {
		w := workers[task.ID]
		interrupted := w.seen.Recovering && (w.seen.Container == converge.Absent || w.seen.Lost)
		if a.config.Rebooted || fenced[task.ID] || interrupted { // the latter: the daemon restarted before it had revived the task
			w.revive()
		} else if w.seen.Container == converge.Running {
			w.first = w.openFirstStart(ctx, firststart.Resume)
			w.noteFirstStart(w.first, pids[task.ID], true)
		}
	}
	return nil
}

// revive lets a task that ended with its machine begin again, once a manager
// has said that it still should, or none can be asked.
func (w *worker) revive() {
	w.mu.Lock()
	seen, again := w.seen.Revived(w.want)
	if again {
		if seen.Last.State == swarm.TaskHealthy && !seen.Last.Unready && w.spec != nil && w.spec.Health == nil {
			seen.Unheard = seen.Last.Message // it became healthy without listening, so do not wait for that again
		}
		seen.Last = converge.Status(w.want, seen)
		w.seen, w.known = seen, false
	}
	w.mu.Unlock()
	if again {
		w.agent.log.Info("restarting task after a reboot", "task", w.id)
		w.report(seen.Last) // the first report to a manager must not claim that it serves
	}
}

// aloneAfter is how long tasks that ended with the machine wait for a manager's
// word: they may run elsewhere by now.
const aloneAfter = 5 * time.Second

// goOnAlone begins with the last assignment where no manager has spoken.
func (a *Agent) goOnAlone(ctx context.Context) error {
	if err := sleep.For(ctx, aloneAfter); err != nil {
		return err
	}
	for _, w := range a.everyone() {
		w.mu.Lock()
		if w.seen.Again && !w.known {
			w.known = true
			w.notify()
		}
		w.mu.Unlock()
	}
	return nil
}

// restore makes a worker know what an earlier one knew.
func (w *worker) restore(k kept) {
	w.task, w.networks = k.Task, k.Networks
	w.seen.Last, w.kept = k.Status, k.Status
	w.seen.Reload = reloadNumber(k.Task)
	w.seen.Recovering, w.seen.EmptyMounts = k.Status.Unready, k.Status.EmptyMounts
	w.seen.Health.Passed = k.Status.State == swarm.TaskHealthy && !k.Status.Unready && k.Status.Reloads == w.seen.Reload
	w.agent.outbox.report(w.id, k.Status)
	w.learn(w.agent.keep)
	w.seen.Closed = k.Status.Closed
	if k.Status.State == swarm.TaskStarting && w.spec != nil && w.spec.Health == nil {
		w.seen.Silent = k.Status.Message // until its ports are checked again
	}
}

// find makes a worker know its container. One that was never started may be
// half made: it is made again.
func (w *worker) find(f runtime.Observed) {
	w.seen.Traces = true
	if w.task.ID == "" {
		w.task = swarm.AssignedTask{ID: f.ID, Service: f.Service, Slot: f.Slot, Spec: f.SpecDigest}
		w.learn(w.agent.keep)
	}
	switch {
	case f.Exit != nil:
		w.seen.Container, w.seen.Started = converge.Exited, f.Started
		w.seen.Ended, w.seen.Exit, w.seen.OOM, w.seen.Lost = f.Exit.At, f.Exit.Code, f.Exit.OOM, f.Exit.Lost
	case f.State == runtime.StateRunning:
		w.seen.Container, w.seen.Started = converge.Running, f.Started
	}
}
