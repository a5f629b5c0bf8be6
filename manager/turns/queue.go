// Package turns is the reconciler's work queue. It selects the stacks to reconcile next, at a cost
// proportional to what changed. It does not reconcile them itself.
package turns

import (
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/timers"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// capacityRetryInterval limits how often stacks that are waiting for capacity are requeued while
// the cluster is changing.
const capacityRetryInterval = 200 * time.Millisecond

// Queue tracks what each stack is waiting for. It is not safe for concurrent use.
type Queue struct {
	// Saturated reports whether no further rollout can begin. Meanwhile, waiting stacks are not queued
	// for their turn. It is optional.
	Saturated func() bool

	Deadlines   *timers.Timers[swarm.StackName]
	unplaced    stackSet                    // have tasks that fit on no node
	onAnyNode   stackSet                    // are affected by any change to any node
	waiting     waitingStacks               // have a rollout that is waiting to start
	onlyWaiting stackSet                    // were last queued only because a rollout may begin
	leaving     stackSet                    // are being removed and have a step pending
	nodes       map[swarm.NodeID]swarm.Node // last observed state
	active      int                         // number of nodes that accept new tasks
	hadActive   bool                        // active > 0 at the last check
	retryAt     time.Time                   // earliest time to requeue unplaced stacks
	timerSet    bool                        // unplaced stacks have a deadline at retryAt
	settling    settling
}

type stackSet map[swarm.StackName]bool

// New returns an empty queue.
func New() *Queue {
	return &Queue{
		Deadlines: timers.New[swarm.StackName](), unplaced: make(stackSet), onAnyNode: make(stackSet),
		waiting: make(waitingStacks), leaving: make(stackSet), nodes: make(map[swarm.NodeID]swarm.Node),
		settling: settling{until: make(map[swarm.NodeID]time.Time), losses: make(map[swarm.NodeID][]time.Time), sharing: make(stackSet)},
	}
}

// removalBatchSize is the maximum number of stack removals to process before checking for new
// changes. It limits how long removals can delay other stacks.
const removalBatchSize = 32

// Next returns the stacks to reconcile, in batches. Each stack is a batch of its own, except that
// stacks being removed share one final batch of limited size.
func (t *Queue) Next(view *store.View, changes store.Touched, now time.Time) [][]swarm.StackName {
	var batches [][]swarm.StackName
	for _, name := range t.stacks(view, changes, now) {
		if delete(t.leaving, name); leaves(view, name) {
			t.leaving[name] = true
		} else {
			batches = append(batches, []swarm.StackName{name})
		}
	}
	if len(t.leaving) == 0 {
		return batches
	}
	leaving := slices.Sorted(maps.Keys(t.leaving))
	leaving = leaving[:min(len(leaving), removalBatchSize)]
	for _, name := range leaving {
		delete(t.leaving, name)
	}
	return append(batches, leaving)
}

// Unfinished reports whether more stacks are being removed than fit in the last batch.
func (t *Queue) Unfinished() bool { return len(t.leaving) > 0 }

// OnlyWaits reports whether Next returned the stack only because it is queued for a rollout and the
// nodes were not saturated.
func (t *Queue) OnlyWaits(name swarm.StackName) bool { return t.onlyWaiting[name] }

func leaves(view *store.View, name swarm.StackName) bool {
	record, _ := view.Stack(name)
	return record.Leaves() && record.Rollout.Handover.Peer == ""
}

// stacks returns the stacks to reconcile, in order and without duplicates. A stack is included if it
// changed, if its deadline has passed, or if the capacity it needs may have been freed. The stacks
// on a node are included only if the node's record changed.
func (t *Queue) stacks(view *store.View, changes store.Touched, now time.Time) []swarm.StackName {
	names := make(stackSet)
	for _, name := range changes.Stacks {
		names[name] = true
		t.track(view, name)
	}
	for name := t.Deadlines.Due(now); name != ""; name = t.Deadlines.Due(now) {
		names[name] = true
	}

	t.addUnserved(names, view, changes)
	changed, affected := t.changedNodes(view, changes, now)
	all := changes.Everything
	if len(changed) > 0 || all {
		all = t.activeChanged() || all
	}
	if all {
		t.trackAll(view, names)
	}
	for _, id := range affected {
		for _, task := range view.TasksOn(id) {
			names[task.Service.Stack()] = true
		}
	}
	if len(changed) > 0 {
		maps.Copy(names, t.onAnyNode)
	}
	t.addUnplaced(names, len(changed) > 0, len(names)+len(changes.Nodes) > 0, now)
	t.onlyWaiting = make(stackSet)
	if t.Saturated == nil || !t.Saturated() {
		for name := range t.waiting {
			if !names[name] {
				names[name], t.onlyWaiting[name] = true, true
			}
		}
	}
	return t.waiting.order(names)
}

// addUnserved adds the stacks whose load balancers or routes a changed node fails to update, or whose
// requests fail there, according to its current or previous report. The health of these stacks can change even
// if they have no task on that node.
func (t *Queue) addUnserved(names stackSet, view *store.View, changes store.Touched) {
	for _, id := range changes.Written {
		node, _ := view.Node(id)
		before, now := t.nodes[id].Description, node.Description
		services := slices.Concat(before.Unserved.Services, now.Unserved.Services)
		for _, failing := range slices.Concat(before.FailingRoutes, now.FailingRoutes) {
			services = append(services, failing.Service)
		}
		if !reflect.DeepEqual(before.HostFindings, now.HostFindings) { // a firewall can cut off any stack
			for record := range view.EachStack() {
				names[record.Name] = true
			}
		}
		for _, service := range services {
			if _, found := view.Stack(service.Stack()); found {
				names[service.Stack()] = true
			}
		}
	}
}

// track records the rollout state of a stack.
func (t *Queue) track(view *store.View, name swarm.StackName) {
	record, found := view.Stack(name)
	if !found {
		for _, set := range []stackSet{t.unplaced, t.onAnyNode, t.settling.sharing} {
			delete(set, name)
		}
		delete(t.waiting, name)
		return
	}
	t.waiting.track(record)
}

func (t *Queue) trackAll(view *store.View, names stackSet) {
	for _, record := range view.Stacks() {
		names[record.Name] = true
		t.waiting.track(record)
	}
}

func (s stackSet) put(name swarm.StackName, in bool) {
	if in {
		s[name] = true
	} else {
		delete(s, name)
	}
}

// addUnplaced adds the stacks that are waiting for capacity. It adds them immediately if a node
// changed, and otherwise at most once per capacityRetryInterval. Other changes matter because a
// task that ends may free capacity, and a released volume no longer pins a task to its node.
func (t *Queue) addUnplaced(names stackSet, nodeChanged, anyChanged bool, now time.Time) {
	switch {
	case nodeChanged, anyChanged && !now.Before(t.retryAt):
		maps.Copy(names, t.unplaced)
		t.retryAt, t.timerSet = now.Add(capacityRetryInterval), false
	case anyChanged && !t.timerSet:
		for name := range t.unplaced {
			t.Deadlines.SetIfEarlier(name, t.retryAt)
		}
		t.timerSet = true
	}
}

// NoteStep records the outcome of reconciling a stack: when to requeue it, whether it has an
// unplaced task, and whether any node change affects it.
func (t *Queue) NoteStep(view *store.View, name swarm.StackName, requeueAt time.Time, follows bool) {
	t.Deadlines.Set(name, requeueAt)
	unplaced := false
	for task := range view.EachTask(name) {
		unplaced = unplaced || placement.WaitsForNode(*task)
	}
	_, found := view.Stack(name)
	t.unplaced.put(name, unplaced && found)
	if unplaced && t.timerSet {
		t.Deadlines.SetIfEarlier(name, t.retryAt)
	}
	t.onAnyNode.put(name, follows && found)
}

// changedNodes returns the nodes whose records have changed since the last call. The second result
// lists those whose change affects their tasks.
func (t *Queue) changedNodes(view *store.View, changes store.Touched, now time.Time) (changed, affected []swarm.NodeID) {
	touched := changes.Written
	if changes.Everything {
		clear(t.nodes)
		touched, t.active = nil, 0
		for _, node := range view.Nodes() {
			t.nodes[node.ID] = node
			t.noteNode(swarm.Node{}, node, now)
			t.active += boolToInt(placement.TakesTasks(node))
		}
	}
	for _, id := range touched {
		node, found := view.Node(id)
		prev := t.nodes[id]
		if reflect.DeepEqual(prev, node) {
			continue
		}
		t.noteNode(prev, node, now)
		t.active += boolToInt(placement.TakesTasks(node)) - boolToInt(placement.TakesTasks(prev))
		switch {
		case found:
			t.nodes[id] = node
		default:
			delete(t.nodes, id)
		}
		changed = append(changed, id)
		if prev.Description.BusyPorts = node.Description.BusyPorts; !reflect.DeepEqual(prev, node) {
			affected = append(affected, id) // ports used by other processes matter only to unplaced tasks
		}
	}
	return changed, affected
}

// activeChanged reports whether the cluster has gained its first schedulable node or lost its last.
// This matters because tasks are not declared lost while no node is schedulable.
func (t *Queue) activeChanged() bool {
	flipped := (t.active > 0) != t.hadActive
	t.hadActive = t.active > 0
	return flipped
}

func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
