package api

import (
	"context"
	"sync"
	"time"
	"weak"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// sharedSnapshot is snapshot for handlers that change nothing in the result. Requests at the same Raft index share
// one copy of the state, which in a large cluster costs more than a response about one stack. An empty name selects
// the tasks of all stacks.
func (s *Server) sharedSnapshot(ctx context.Context, stack swarm.StackName) lookup {
	view := s.View()
	cached, state := s.snapshots.at(view), s.replicated(view)
	snap := cached.common
	snap.Now, snap.Backups, snap.Restores = later(view.Now(), time.Now()), state.Backups(), state.Restores()
	snap.Content = func(digest swarm.Digest) (*swarm.Stack, bool) {
		content, err := s.contents.load(ctx, digest)
		return content, err == nil && content != nil
	}
	if stack == "" {
		snap.Tasks = cached.allTasks()
	} else {
		snap.Tasks = map[swarm.StackName][]swarm.Task{stack: view.Tasks(stack)}
	}
	return s.complete(ctx, view, snap)
}

// snapshotCache keeps the last copy of the state until the next garbage collection, so that it takes no memory in
// an idle daemon. The zero value is ready for use.
type snapshotCache struct {
	mu   sync.Mutex
	last weak.Pointer[cachedSnapshot]
}

// cachedSnapshot is the part of a snapshot that depends only on the view.
type cachedSnapshot struct {
	common   Snapshot // its Now is the view's; it has no tasks, backups or content
	allTasks func() map[swarm.StackName][]swarm.Task
}

func (c *snapshotCache) at(view View) *cachedSnapshot {
	c.mu.Lock()
	defer c.mu.Unlock()
	// The time tells apart the states of two clusters that this node has been a manager of.
	if last := c.last.Value(); last != nil && last.common.Index == view.Index() && last.common.Now.Equal(view.Now()) {
		return last
	}
	const noStack = ""
	common := status.Read(replicatedState{view, records(view), nil}, view.Now(), nil, noStack)
	cached := &cachedSnapshot{common, sync.OnceValue(func() map[swarm.StackName][]swarm.Task {
		tasks := make(map[swarm.StackName][]swarm.Task, len(common.Stacks))
		for i := range common.Stacks {
			name := common.Stacks[i].Name
			tasks[name] = view.Tasks(name)
		}
		return tasks
	})}
	c.last = weak.Make(cached)
	return cached
}
