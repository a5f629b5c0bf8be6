package sim

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// place is a volume on a node's disk.
type place struct {
	node   swarm.NodeID
	volume swarm.VolumeID
}

// playedNodes are nodes that cost far less than agents: they read the leader's store, and run each
// container after a random delay. They keep their own record of containers and disks, by which an
// outage is judged. They implement manager.Agents.
type playedNodes struct {
	store *store.Store

	mu         sync.Mutex
	chance     *rand.Rand
	killed     map[swarm.NodeID]time.Time
	containers map[swarm.TaskID]swarm.Task
	due        map[swarm.TaskID]time.Time // when a task's next transition is done
	volumes    map[place]swarm.VolumeStamp
	copies     map[place]swarm.StandbyInfo
}

func newPlayedNodes(state *store.Store, seed uint64) *playedNodes {
	return &playedNodes{
		store: state, chance: rand.New(rand.NewPCG(seed, 1)), killed: make(map[swarm.NodeID]time.Time),
		containers: make(map[swarm.TaskID]swarm.Task), due: make(map[swarm.TaskID]time.Time),
		volumes: make(map[place]swarm.VolumeStamp), copies: make(map[place]swarm.StandbyInfo),
	}
}

func (n *playedNodes) run(ctx context.Context) {
	touched := n.store.Subscribe()
	defer touched.Close()
	for ctx.Err() == nil {
		_, changed := touched.Take()
		commands, busy := n.act(n.store.View())
		for _, command := range commands {
			_, _ = n.store.Propose(ctx, command) // fails only when the test ends
		}
		var tick <-chan time.Time
		if busy {
			tick = time.After(200 * time.Millisecond)
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-tick:
		}
	}
}

// act returns the nodes' reports, and whether any transition is still under way.
func (n *playedNodes) act(view *store.View) (commands []store.Command, busy bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	var report store.ReportStatus
	for _, node := range view.Nodes() {
		if _, dead := n.killed[node.ID]; dead {
			continue
		}
		commands = append(commands, n.tendVolumes(view, node)...)
		for _, task := range view.TasksOn(node.ID) {
			next, changes := transition(task)
			if !changes {
				continue
			}
			if n.due[task.ID].IsZero() {
				n.due[task.ID] = time.Now().Add(time.Duration(1+n.chance.IntN(600)) * time.Millisecond)
			}
			if time.Now().Before(n.due[task.ID]) {
				busy = true
				continue
			}
			delete(n.due, task.ID)
			if delete(n.containers, task.ID); next.State.Running() {
				n.containers[task.ID] = task
			}
			report.Tasks = append(report.Tasks, store.TaskReport{Task: task.ID, Status: next})
		}
	}
	if len(report.Tasks) > 0 {
		commands = append(commands, store.Command{ReportStatus: &report})
	}
	return commands, busy
}

// transition returns the next status in the life of a container.
func transition(task swarm.Task) (swarm.TaskStatus, bool) {
	switch state := task.Status.State; {
	case !state.Live():
	case task.Desired >= swarm.DesiredStop:
		return swarm.TaskStatus{State: swarm.TaskStopped}, true
	case task.DataNode != "" && task.DataNode != task.Node:
		return swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment, Message: "the directory is empty"}, true
	case state < swarm.TaskPrepared:
		return swarm.TaskStatus{State: swarm.TaskPrepared}, true
	case task.Desired == swarm.DesiredDrain:
		return swarm.TaskStatus{State: state, Drained: true}, !task.Status.Drained
	case task.Desired == swarm.DesiredRun && state < swarm.TaskHealthy:
		return swarm.TaskStatus{State: swarm.TaskHealthy}, true
	}
	return swarm.TaskStatus{}, false
}

// tendVolumes stamps and removes a node's volumes, and reports its disk.
func (n *playedNodes) tendVolumes(view *store.View, node swarm.Node) (commands []store.Command) {
	for _, v := range view.VolumesOn(node.ID) {
		at := place{node.ID, v.ID}
		if _, exists := n.volumes[at]; !v.Dropped.IsZero() {
			delete(n.volumes, at)
			commands = append(commands, store.Command{DropVolumes: []swarm.KeptVolume{v}})
		} else if v.StampState == swarm.StampNew || v.StampState == swarm.StampPending && exists {
			n.volumes[at] = v.Stamp
		}
	}
	report := new(swarm.VolumeReport)
	for at, stamp := range n.volumes {
		if at.node == node.ID {
			report.Copies = append(report.Copies, swarm.VolumeCopy{ID: at.volume, Stamp: stamp})
		}
	}
	slices.SortFunc(report.Copies, func(a, b swarm.VolumeCopy) int { return cmp.Compare(a.ID, b.ID) })
	if node.Description.Volumes == nil || !slices.Equal(node.Description.Volumes.Copies, report.Copies) {
		node.Description.Volumes = report
		commands = append(commands, store.Command{PutNode: &swarm.Node{ID: node.ID, Description: node.Description}})
	}
	return commands
}

func (n *playedNodes) kill(node swarm.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.killed[node] = time.Now()
	maps.DeleteFunc(n.containers, func(_ swarm.TaskID, task swarm.Task) bool { return task.Node == node })
}

func (n *playedNodes) running() []swarm.Task {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Collect(maps.Values(n.containers))
}

// disks returns the volumes and the standby copies of all nodes.
func (n *playedNodes) disks() (map[place]swarm.VolumeStamp, map[place]swarm.StandbyInfo) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return maps.Clone(n.volumes), maps.Clone(n.copies)
}

// on calls do, unless one of the nodes is dead.
func (n *playedNodes) on(do func(), nodes ...swarm.NodeID) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.ContainsFunc(nodes, func(id swarm.NodeID) bool { return !n.killed[id].IsZero() }) {
		return errors.New("the node is not connected")
	}
	do()
	return nil
}

func (n *playedNodes) MeasureVolume(_ context.Context, node swarm.NodeID, _ swarm.VolumeID) (size, free int64, err error) {
	return 1000, 1 << 40, n.on(func() {}, node)
}

func (n *playedNodes) SyncVolumes(_ context.Context, request swarm.VolumeSync, _ func(swarm.SyncProgress)) (swarm.SyncResult, error) {
	result := swarm.SyncResult{Taken: n.store.Now()}
	return result, n.on(func() {
		for _, id := range request.Volumes {
			n.copies[place{request.To, id}] = swarm.StandbyInfo{Volume: id, From: request.From, Stamp: n.volumes[place{request.From, id}], Taken: result.Taken}
		}
	}, request.From, request.To)
}

func (n *playedNodes) InspectStandby(_ context.Context, node swarm.NodeID, ids []swarm.VolumeID) (found []swarm.StandbyInfo, err error) {
	err = n.on(func() {
		for at, info := range n.copies {
			if at.node == node && (ids == nil || slices.Contains(ids, at.volume)) {
				found = append(found, info)
			}
		}
	}, node)
	return found, err
}

func (n *playedNodes) PromoteStandby(_ context.Context, node swarm.NodeID, ids []swarm.VolumeID, _ time.Time) ([]swarm.StandbyInfo, error) {
	return nil, n.on(func() {
		for _, id := range ids {
			at := place{node, id}
			info := n.copies[at]
			info.Promoted = true
			n.volumes[at], n.copies[at] = info.Stamp, info
		}
	}, node)
}

func (n *playedNodes) RemoveStandby(_ context.Context, node swarm.NodeID, ids []swarm.VolumeID) error {
	return n.on(func() {
		for _, id := range ids {
			delete(n.copies, place{node, id})
		}
	}, node)
}

func (n *playedNodes) RetireStandby(ctx context.Context, node swarm.NodeID, ids []swarm.VolumeID) error {
	return n.RemoveStandby(ctx, node, ids)
}

// Fence waits for the lease that the node renewed a second before it was killed.
func (n *playedNodes) Fence(ctx context.Context, node swarm.NodeID, commit func(time.Time, uint64) error) error {
	n.mu.Lock()
	expiry := n.killed[node].Add(swarm.LeaseDuration - time.Second)
	n.mu.Unlock()
	if err := sleep.For(ctx, time.Until(expiry)+2*time.Second); err != nil {
		return err
	}
	return commit(expiry, 0)
}

func (n *playedNodes) Upgrade(context.Context, swarm.NodeID, swarm.UpgradeRequest) (swarm.UpgradeAnswer, error) {
	return swarm.UpgradeAnswer{}, errors.ErrUnsupported
}
