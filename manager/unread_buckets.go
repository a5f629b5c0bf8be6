package manager

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/backuptarget"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Placement holds a service whose volume has no data but a known backup. This file makes sure that such a
// backup is known: before a rollout creates a volume, it reads the buckets that others may have written to.
// The cluster's own buckets are not among them, so their outage holds up nothing.

const (
	bucketReadValid = 15 * time.Second // how long a read of the buckets counts, whether it succeeded or failed
	bucketPoll      = 250 * time.Millisecond
	bucketRetryPoll = 3 * time.Second
)

// bucketReads tracks the reads for rollouts that have yet to begin. A new leader repeats them.
type bucketReads struct {
	mu      sync.Mutex
	byStack map[swarm.StackName]*bucketRead
	running sync.WaitGroup
}

type bucketRead struct {
	content swarm.Digest
	busy    bool
	ended   time.Time // zero until the first attempt has ended
	index   uint64    // of the log at that time; an older view lacks what was found
	unread  []backuptarget.Unread
}

// bucketsToRead returns the targets that may have backups of the volumes that a rollout would create, and those volumes.
func (s *clusterState) bucketsToRead(view *store.View, stack reconciler.View) ([]swarm.BackupTarget, []swarm.VolumeID) {
	begins := stack.Accepted != nil && placement.RolloutPending(stack.Record) && !stack.Record.IsStopped() && !stack.Record.Leaves()
	if !begins || stack.Record.Preview != nil {
		return nil, nil
	}
	targets := backuptarget.Unknown(view)
	if len(targets) == 0 || !s.store.Speaks(swarm.ChangeLevel) {
		return nil, nil
	}
	return targets, placement.UncreatedVolumes(view, stack)
}

// unreadObstacle explains why volumes cannot be created yet, or returns "" if all of them were abandoned.
func unreadObstacle(view *store.View, volumes []swarm.VolumeID, unread []backuptarget.Unread) string {
	at := slices.IndexFunc(volumes, func(id swarm.VolumeID) bool { return view.DataStateAmong(id, nil).AbandonedAt(id, 1).IsZero() })
	if at < 0 || len(unread) == 0 {
		return ""
	}
	return fmt.Sprintf("volume %[1]s has no data, and backup target %[2]s may have a backup of it but cannot be read (%[3]v). "+
		"Wait for the target, or start with an EMPTY volume: `gitswarm volume abandon %[1]s`", view.VolumeName(volumes[at]).Shown(), unread[0].Target, unread[0].Err)
}

// awaitBuckets adds an obstacle until the buckets have been read, and then returns when to call it again.
// It does not block.
func (a *advancer) awaitBuckets(ctx context.Context, view *store.View, stack *reconciler.View, now time.Time) (askAt time.Time) {
	reads, name := a.buckets, stack.Record.Name
	targets, volumes := a.bucketsToRead(view, *stack)
	reads.mu.Lock()
	defer reads.mu.Unlock()
	if len(volumes) == 0 || len(stack.Obstacles) > 0 {
		delete(reads.byStack, name)
		return time.Time{}
	}
	read := reads.byStack[name]
	expired := read != nil && !read.busy && now.Sub(read.ended) > bucketReadValid
	if read == nil || read.content != stack.Record.Accepted.Content || expired && len(read.unread) == 0 {
		read = &bucketRead{content: stack.Record.Accepted.Content}
		reads.byStack[name] = read
	}
	if !read.busy && (read.ended.IsZero() || expired) {
		read.busy = true
		reads.running.Go(func() {
			unread := backuptarget.Targets{Store: a.store, Blobs: a.blobs}.Refresh(ctx, targets, volumes...)
			reads.mu.Lock()
			defer reads.mu.Unlock()
			read.busy, read.ended, read.index, read.unread = false, a.store.Now(), a.store.View().Index(), unread
		})
	}
	if read.ended.IsZero() || view.Index() < read.index {
		stack.Obstacles = []string{"looking for backups of its new volumes on backup target " + targets[0].Name}
		return now.Add(bucketPoll)
	}
	unread := slices.DeleteFunc(slices.Clone(read.unread), func(u backuptarget.Unread) bool { // it may have been removed
		return !slices.ContainsFunc(targets, func(t swarm.BackupTarget) bool { return t.Name == u.Target })
	})
	obstacle := unreadObstacle(view, volumes, unread)
	if obstacle == "" {
		return time.Time{}
	}
	stack.Obstacles = []string{obstacle}
	return now.Add(bucketRetryPoll)
}

// bucketObstacles is awaitBuckets for a plan, which waits for the read.
func (p *planner) bucketObstacles(ctx context.Context, stack reconciler.View, declared []swarm.AllocatedNetwork) []string {
	targets, volumes := p.bucketsToRead(p.view, stack)
	if len(volumes) == 0 {
		return nil
	}
	unread := backuptarget.Targets{Store: p.store, Blobs: p.blobs}.Refresh(ctx, targets, volumes...)
	view := p.store.View()
	if found, _ := p.placer.PlanObstacles(view, stack, declared); len(found) > 0 {
		return found
	}
	if obstacle := unreadObstacle(view, volumes, unread); obstacle != "" {
		return []string{obstacle}
	}
	return nil
}
