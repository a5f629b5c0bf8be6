package nodeagent

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// killTimeout is how long a container may take to exit and be cleaned up after its grace period.
const killTimeout = 15 * time.Second

// shutdownStopper is a Runtime that records that a container was stopped for a host shutdown.
type shutdownStopper interface {
	StopForShutdown(ctx context.Context, task swarm.TaskID, signal string, grace time.Duration) error
}

var _ shutdownStopper = (*runtime.Runtime)(nil)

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

// StopContainers gracefully stops the node's containers for a host shutdown. Stacks are stopped
// concurrently; within a stack, dependents stop before their dependencies. Each container gets its
// pre_stop hooks, stop signal and grace period.
//
// StopContainers must be called after Run has returned, so that the exits are neither reported nor
// saved. The tasks then still count as running, and the next boot restarts them regardless of their
// restart policy.
func StopContainers(ctx context.Context, a *Agent) {
	stacks := make(map[swarm.StackName]map[int][]*worker)
	for _, w := range a.everyone() {
		if w.seen.Container != converge.Running {
			continue
		}
		stack := w.task.Service.Stack()
		if stacks[stack] == nil {
			stacks[stack] = make(map[int][]*worker)
		}
		stacks[stack][w.task.Depth] = append(stacks[stack][w.task.Depth], w)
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
	stop := w.agent.config.Runtime.Stop
	if containers, ok := w.agent.config.Runtime.(shutdownStopper); ok {
		stop = containers.StopForShutdown
	}
	w.preStop(ctx)
	signal, grace := w.stopping()
	ctx, cancel := context.WithTimeout(ctx, grace+killTimeout)
	defer cancel()
	if err := stop(ctx, w.id, signal, grace); err != nil {
		w.agent.log.Error("failed to stop container for shutdown", "task", w.id, "err", err)
		return
	}
	w.agent.log.Info("container stopped for shutdown", "task", w.id)
}
