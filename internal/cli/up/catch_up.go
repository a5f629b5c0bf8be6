package up

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// catchUp gives each new container the files of initial_sync, and those that were synced into its
// predecessors, which the image may lack. It does not wait for health, which may depend on the files.
// w.mu must be held.
func (w *ruleWatcher) catchUp(ctx context.Context) {
	if len(w.rules) == 0 {
		return
	}
	tasks, err := w.replicas(ctx, string(w.stack))
	if err != nil {
		return // the next poll tries again
	}
	for _, task := range syncTargets(tasks) {
		if w.attempts[task.ID] >= maxDeliveryFailures {
			continue
		}
		service := swarm.ServiceID(task.Service).Name()
		files := w.allFiles(service)
		switch err := w.syncFiles(ctx, task.ID, files, true); {
		case err == nil:
			if w.attempts[task.ID] = maxDeliveryFailures; len(files) > 0 && isRunning(task) {
				fmt.Fprintf(w.app.Stderr, "synced %s to %s\n", cli.Plural(len(files), "path"), swarm.SlotName(service, task.Slot))
			}
		case ctx.Err() != nil || errors.Is(err, cli.ErrUnreachable) || cli.IsTransient(err):
			return
		default:
			if w.attempts[task.ID]++; w.attempts[task.ID] == maxDeliveryFailures && isRunning(task) {
				w.warn(fmt.Errorf("develop.watch of %s: %w", service, err))
			}
		}
	}
}

// syncTargets returns the running tasks, and the newest task of each service even if it has exited. That
// one may have exited for lack of the files, and keeps them for its successor. tasks is sorted by age.
func syncTargets(tasks []status.Task) (targets []status.Task) {
	newer := map[string]bool{}
	for _, task := range slices.Backward(tasks) {
		if isRunning(task) || !neverRan(task) && !newer[task.Service] {
			newer[task.Service], targets = true, append(targets, task)
		}
	}
	return targets
}

// allFiles returns all that a new container of a service needs.
func (w *ruleWatcher) allFiles(service string) syncedFiles {
	files := maps.Clone(w.recent[service])
	for _, r := range w.rules {
		if r.Service == service && r.InitialSync {
			files = r.targets(files, r.files)
		}
	}
	return files
}
