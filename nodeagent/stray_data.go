package nodeagent

import (
	"context"
	"path"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// A container is examined often while it creates its data, and then less and less.
const (
	minStrayInterval = 2 * time.Second
	maxStrayInterval = time.Minute
)

// strayCheck is the last examination of a container.
type strayCheck struct {
	next  time.Time
	found swarm.StrayData
}

// watchStrayData reports the data that containers write outside the volumes that are backed up or have a standby copy.
func (a *Agent) watchStrayData(ctx context.Context) error {
	for checks := map[swarm.TaskID]strayCheck{}; sleep.For(ctx, sleep.Aligned(minStrayInterval)) == nil; {
		current := make(map[swarm.TaskID]strayCheck)
		for _, w := range a.everyone() {
			if check, watched := w.checkStrayData(ctx, checks[w.id]); watched {
				current[w.id] = check
			}
		}
		checks = current
	}
	return nil
}

// checkStrayData examines a container if that is due.
func (w *worker) checkStrayData(ctx context.Context, last strayCheck) (next strayCheck, watched bool) {
	w.mu.Lock()
	watched = w.task.Startup.Protected && w.spec != nil && w.seen.Container == converge.Running
	spec, started := w.spec, w.seen.Started
	w.mu.Unlock()
	if !watched || time.Now().Before(last.next) {
		return last, watched
	}
	var named []string
	for _, mount := range spec.Mounts {
		if mount.Named() && !mount.ReadOnly {
			named = append(named, path.Clean(mount.Target))
		}
	}
	found, err := w.agent.runtime.StrayData(ctx, w.id, named)
	next = strayCheck{time.Now().Add(min(time.Since(started)/10, maxStrayInterval)), found}
	if err != nil {
		w.agent.log.Debug("failed to look for data outside a container's volumes", "task", w.id, "err", err)
		return next, true
	}

	w.mu.Lock()
	defer w.mu.Unlock()
	if w.seen.Container == converge.Running && found != w.seen.Last.Stray {
		w.seen.Stray = &found
		poke(w.wake)
	}
	return next, true
}
