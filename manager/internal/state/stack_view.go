package state

import (
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/manager/internal/repovolume"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// ViewStack collects everything that the reconciler needs to know about one stack.
func (s *Cluster) ViewStack(ctx context.Context, view *store.View, name swarm.StackName) (reconciler.View, bool, error) {
	record, found := view.Stack(name)
	if !found {
		return reconciler.View{}, false, nil
	}
	accepted, err := s.Content(ctx, record.Accepted.Content)
	if err != nil {
		return reconciler.View{}, false, fmt.Errorf("read stack %s: %w", name, err)
	}
	healthy, err := s.Content(ctx, record.Healthy.Content)
	if err != nil {
		return reconciler.View{}, false, fmt.Errorf("read stack %s: %w", name, err)
	}
	if record.Removing {
		accepted = nil
	}
	cluster, _ := view.Cluster()
	replicas, runs := swarm.SplitRuns(view.Tasks(name))
	stackView := reconciler.View{
		Record: record, Accepted: accepted, Healthy: healthy,
		Tasks: replicas, Nodes: s.Placer.Nodes(), Chance: randomSeed(),
		PreStart: slices.DeleteFunc(runs, func(t swarm.Task) bool { return !t.IsPreStart() }),
		History:  cluster.Settings.TaskHistory, Precopying: s.precopyingTasks(view), Settings: cluster.Settings,
		LockHolders: LockHolders(view.Keyspace(name), accepted, healthy), Recovery: view.SiteRecovery(),
		Halted: view.HaltedServices(name),
	}
	if stackView.Specs, err = s.supersededSpecs(ctx, stackView); err != nil {
		return reconciler.View{}, false, fmt.Errorf("read stack %s: %w", name, err)
	}
	stackView.Latecomers = repovolume.Latecomers(view, healthy, replicas)
	if record.Rebalance || Rebalances(healthy) || reconciler.MaySeparate(stackView) {
		stackView.Load = s.Placer.Load()
	}
	stackView.HasRoom = func(service *swarm.Service, slot int, node swarm.NodeID) bool {
		return s.Placer.HasRoom(view, stackView, *service, slot, node)
	}
	return stackView, true, nil
}

// LockHolders returns the tasks that hold the leader locks of the stacks' services, by key.
func LockHolders(keyspace *kv.Keyspace, stacks ...*swarm.Stack) map[string]swarm.TaskID {
	holders := make(map[string]swarm.TaskID)
	for _, stack := range stacks {
		if stack == nil {
			continue
		}
		for i := range stack.Services {
			if key := stack.Services[i].LeaderLock; key != "" {
				if session := keyspace.LockHolder(key); session != nil {
					holders[key] = session.Task
				}
			}
		}
	}
	return holders
}

// Rebalances reports whether the stack has a service with automatic rebalancing enabled.
func Rebalances(stack *swarm.Stack) bool {
	return stack != nil && slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return s.Rebalance })
}

// randomSeed returns a seed for new task IDs.
func randomSeed() uint64 {
	var seed [8]byte
	_, _ = rand.Read(seed[:]) // crypto/rand.Read never returns an error
	return binary.NativeEndian.Uint64(seed[:])
}

// Viewer returns ViewStack in the form that package placement takes.
func (s *Cluster) Viewer(ctx context.Context, view *store.View) func(swarm.StackName) (reconciler.View, error) {
	return func(name swarm.StackName) (reconciler.View, error) {
		stackView, _, err := s.ViewStack(ctx, view, name)
		return stackView, err
	}
}

// precopyingTasks returns the tasks that a synced move stops when their volumes have been copied.
func (s *Cluster) precopyingTasks(view *store.View) map[swarm.TaskID]bool {
	var tasks map[swarm.TaskID]bool
	for _, volume := range view.MovingVolumes() {
		if !volume.Move.Synced {
			continue
		}
		if tasks == nil {
			tasks = make(map[swarm.TaskID]bool)
		}
		for _, task := range s.MountedOn(view, volume.Node, []swarm.VolumeID{volume.ID}) {
			if slots := volume.Move.Slots; slots == "" || slots.Has(task.Slot) {
				tasks[task.ID] = true
			}
		}
	}
	return tasks
}
