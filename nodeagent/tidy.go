package nodeagent

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	blobsKept  = 10 * time.Minute // how long content that no task names stays on disk
	pruneEvery = 6 * time.Hour
)

// keepTidy removes the volumes that the assignment gives up and the content
// that no task names, when there may be some, and once what an unclean end left
// behind.
func (a *Agent) keepTidy(ctx context.Context) error {
	prune := time.NewTicker(diskCheckInterval)
	defer prune.Stop()
	swept := false
	for {
		select {
		case <-a.unsaved.retryTimer():
			a.unsaved.save(a.keep, a.liveBlobs())
			continue
		case <-ctx.Done():
			return ctx.Err()
		case <-prune.C:
			a.expireAside()
			a.pruneAnonymousVolumes()
			a.sweepDirectories()
			continue
		case <-a.tidy:
		}
		if !swept {
			swept = a.sweepRuntime(ctx)
		}
		a.removeVolumes(ctx)
		a.pruneAnonymousVolumes()
		a.sweepBlobs()
	}
}

// sweepRuntime reports whether there was a word from a manager to sweep by.
func (a *Agent) sweepRuntime(ctx context.Context) bool {
	a.mu.Lock()
	heard := a.heard
	a.mu.Unlock()
	if !heard {
		return false
	}
	err := a.config.Runtime.Sweep(ctx, func(task swarm.TaskID) bool {
		a.mu.Lock()
		defer a.mu.Unlock()
		return a.workers[task] != nil
	})
	if err != nil && ctx.Err() == nil {
		a.log.Error("failed to clean up after old tasks", "err", err)
	}
	return true
}

func (a *Agent) removeVolumes(ctx context.Context) {
	a.mu.Lock()
	volumes, aside := a.held.Assignment.Volumes, a.held.Assignment.Aside
	heard := a.heard
	a.mu.Unlock()
	if !heard || len(volumes) == 0 {
		return
	}

	used := a.volumesInUse()
	var removed []swarm.VolumeID
	for _, volume := range volumes {
		if used[volume] {
			continue // its task's end tidies again
		}
		if a.holdsNewerData(volume) {
			continue // the managers take it back when they get the node's report
		}
		remove, keeps := a.config.Runtime.RemoveVolume, slices.Contains(aside, volume)
		if keeps {
			remove = a.runtime.RetireVolume
		}
		err := remove(ctx, volume)
		if errors.Is(err, syscall.ENOSPC) && keeps { // the data would be deleted at once anyway
			keeps, err = false, a.config.Runtime.RemoveVolume(ctx, volume)
		}
		if err != nil {
			a.log.Error("failed to remove volume", "volume", volume, "err", err)
			continue
		}
		a.log.Info("volume removed", "volume", volume, "set_aside", keeps)
		removed = append(removed, volume)
	}
	if len(removed) > 0 {
		a.expireAside()
		a.scanVolumes() // no later description may list them
		a.outbox.gone(removed)
	}
}

func (a *Agent) volumesInUse() map[swarm.VolumeID]bool {
	used := make(map[swarm.VolumeID]bool)
	for _, w := range a.everyone() {
		w.mu.Lock()
		ended := w.seen.Container == converge.Exited || w.seen.Container == converge.Absent && w.seen.Over()
		if w.spec != nil && w.seen.Traces && !ended { // one that ended keeps its log alone
			for _, mount := range w.spec.Mounts {
				if mount.Kind == swarm.MountVolume {
					used[swarm.NewVolumeID(w.id.VolumeStack(w.task.Service), mount.Source)] = true
				}
			}
		}
		w.mu.Unlock()
	}
	return used
}

// liveBlobs returns the digests that the node's tasks and routes refer to.
func (a *Agent) liveBlobs() map[swarm.Digest]bool {
	a.mu.Lock()
	live := pagesOf(a.held.Assignment.Services)
	a.mu.Unlock()
	for _, w := range a.everyone() {
		w.mu.Lock()
		live[w.task.Spec] = true
		if w.spec != nil {
			for _, file := range w.spec.Files {
				live[file.Content] = true
			}
		}
		w.mu.Unlock()
	}
	return live
}

func (a *Agent) sweepDirectories() {
	if err := a.runtime.SweepDirectories(a.liveBlobs(), time.Now().Add(-blobsKept)); err != nil {
		a.log.Error("failed to remove unused directories", "err", err)
	}
}

func (a *Agent) sweepBlobs() {
	live := a.liveBlobs()
	defer a.unsaved.save(a.keep, live) // the sweep may make room
	if err := a.keep.sweep(live, time.Now().Add(-blobsKept)); err != nil {
		a.log.Error("failed to remove unused configs and files", "err", err)
	}
}
