package nodeagent

import (
	"context"
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// A replica that has changed its data on one node must not return to the files that it left on another. Only
// the files can tell whether both nodes have the same directory, so one node reports a change and the other
// looks for it.

// noteDataChange compares the data directories with the worker's first look at them, until one has changed.
func (w *worker) noteDataChange(ctx context.Context) {
	w.mu.Lock()
	mounts, known := w.watchedMounts(), w.seen.DataChange.Time != 0 || w.seen.Last.DataChange.Time != 0
	w.mu.Unlock()
	for _, m := range mounts {
		if known || !m.data || m.Output {
			continue
		}
		if changed, ok := w.agent.hostDirs.LastChange(ctx, m.Path); ok {
			known = w.compareWithFirstLook(swarm.DirectoryChange{Target: m.target, Time: changed})
		}
	}
}

func (w *worker) compareWithFirstLook(now swarm.DirectoryChange) (changed bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	first, looked := w.firstLooks[now.Target]
	switch {
	case w.firstLooks == nil:
		w.firstLooks = map[string]int64{now.Target: now.Time}
	case !looked:
		w.firstLooks[now.Target] = now.Time
	case now.Time > first:
		w.seen.DataChange = now
		poke(w.wake)
		return true
	}
	return false
}

// refuseOutdatedFiles fails if this node has the replica's files from before a change on the node where it last ran.
func (w *worker) refuseOutdatedFiles(ctx context.Context) error {
	w.mu.Lock()
	mounts, change := w.watchedMounts(), w.task.Startup.DataChange
	w.mu.Unlock()
	for _, m := range mounts {
		if m.target == change.Target && w.agent.hostDirs.Outdated(ctx, m.Path, change.Time) {
			return fmt.Errorf("host directory %s has outdated files here, because the replica changed them on the node where it last ran; "+
				"bring that node back, or touch the directory to start on these files", m.Path)
		}
	}
	return nil
}
