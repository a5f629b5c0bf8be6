package nodeagent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// killTimeout is how long a container may take to exit and be cleaned up after its grace period.
const killTimeout = 15 * time.Second

// How long a shutdown waits for the last sync of the node's standby copies.
const (
	finalSyncTimeout     = 5 * time.Minute
	finalSyncIdleTimeout = 20 * time.Second // while no sync is running, as when the standby node is down too
	finalSyncPoll        = 100 * time.Millisecond
)

// AnnounceRestart notifies the leader that the daemon is about to stop while its containers keep running,
// so that they are not replaced during a restart. It returns when the leader has recorded that, or when
// ctx is done. It must be called before Run's context is canceled.
func AnnounceRestart(ctx context.Context, a *Agent) {
	a.link.mu.Lock()
	connected, ended := a.link.client != nil, a.link.changed
	a.link.mu.Unlock()
	if !connected || a.link.leaderLevel.Load() < swarm.OwnershipLevel {
		return
	}
	a.restarting.Store(true)
	poke(a.stopping)
	select {
	case <-ended:
	case <-ctx.Done():
	}
}

// NeedsFinalSync reports whether a volume of the node has a standby copy that may lack writes, and
// there is a manager to update it.
func NeedsFinalSync(a *Agent) bool {
	return a.link.connected() && len(a.unsyncedVolumes()) > 0
}

func (a *Agent) unsyncedVolumes() (ids []swarm.VolumeID) {
	for _, volume := range a.assignedStamps() {
		if volume.Unsynced {
			ids = append(ids, volume.ID)
		}
	}
	return ids
}

// StopAndSync is StopContainers for a node that NeedsFinalSync. It must be called while Run is
// running, which keeps the session and the leases until the standby copies are complete. The agent
// starts no container afterwards.
func StopAndSync(ctx context.Context, a *Agent) {
	a.mu.Lock()
	a.endWorkers()
	a.mu.Unlock()
	a.running.Wait()
	for _, w := range a.everyone() { // the node stays up for now, so load balancers would keep its tasks
		w.mu.Lock()
		status := w.seen.Last
		w.mu.Unlock()
		if status.State == swarm.TaskHealthy {
			status.Unready, status.Message = true, "its node is shutting down"
			a.outbox.report(w.id, status)
		}
	}
	StopContainers(ctx, a)

	found, err := a.config.Runtime.List(ctx)
	if err == nil && !slices.ContainsFunc(found, func(f runtime.Observed) bool { return f.State == runtime.StateRunning }) {
		a.halted.Store(true)
		poke(a.rekey)
		a.awaitFinalSync(ctx)
	}
	if volumes := a.unsyncedVolumes(); len(volumes) > 0 {
		a.log.Warn("shutting down with incomplete standby copies", "volumes", volumes, "err", err)
	}
}

// awaitFinalSync waits until the leader has recorded that all standby copies are complete.
func (a *Agent) awaitFinalSync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, finalSyncTimeout)
	defer cancel()
	for active := time.Now(); len(a.unsyncedVolumes()) > 0 && time.Since(active) < finalSyncIdleTimeout; {
		if sleep.For(ctx, finalSyncPoll) != nil {
			return
		}
		if a.syncs.sending.Load() > 0 {
			active = time.Now()
		}
	}
}

// StopContainers gracefully stops the node's containers for a host shutdown. Stacks are stopped
// concurrently; within a stack, dependents stop before their dependencies. Each container gets its
// pre_stop hooks, stop signal and grace period.
//
// StopContainers must be called after the workers have ended, so that the exits are neither reported nor
// saved. The tasks then still count as running, and the next boot restarts them regardless of their
// restart policy.
func StopContainers(ctx context.Context, a *Agent) {
	stacks := make(map[swarm.StackName]map[int][]*worker)
	for _, w := range a.everyone() {
		w.mu.Lock()
		running, stack, depth := w.seen.Container == converge.Running, w.task.Service.Stack(), w.task.Depth
		w.mu.Unlock()
		if !running {
			continue
		}
		if stacks[stack] == nil {
			stacks[stack] = make(map[int][]*worker)
		}
		stacks[stack][depth] = append(stacks[stack][depth], w)
	}

	var all sync.WaitGroup
	for _, byDepth := range stacks {
		all.Go(func() {
			for _, depth := range slices.Backward(slices.Sorted(maps.Keys(byDepth))) {
				var level sync.WaitGroup
				for _, w := range byDepth[depth] {
					level.Go(func() { w.stopForShutdown(ctx) })
				}
				level.Wait()
			}
		})
	}
	all.Wait()
}

func (w *worker) stopForShutdown(ctx context.Context) {
	w.preStop(ctx)
	signal, grace := w.stopping()
	ctx, cancel := context.WithTimeout(ctx, grace+killTimeout)
	defer cancel()
	if err := w.agent.runtime.StopForShutdown(ctx, w.id, signal, grace); err != nil {
		w.agent.log.Error("failed to stop container for shutdown", "task", w.id, "err", err)
		return
	}
	w.agent.log.Info("container stopped for shutdown", "task", w.id)
}
