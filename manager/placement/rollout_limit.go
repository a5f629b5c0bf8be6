package placement

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// MaxRolling is the number of stacks that may roll out concurrently even if a node is saturated, so
// that one large stack does not hold up all others.
const MaxRolling = 4

const (
	// A node is saturated when rollouts have startsPerCPU tasks in flight for each of its CPUs.
	startsPerCPU = 4

	// maxStarts caps that number at twice what an agent pulls or starts at once. Further tasks would
	// wait on the node, where their progress deadlines run.
	maxStarts = 16
)

const (
	reasonSaturated = "other stacks are rolling out, and a node is busy starting their containers"
	reasonCrowded   = "other stacks are rolling out, and no node has room for a new replica next to the old one"
)

// Saturated reports whether the rollouts in progress keep further ones from beginning.
func (p *Placer) Saturated() bool { return p.occupancy.saturated("") }

// Queued reports whether a waiting stack must keep waiting for other rollouts. It is much cheaper
// than Obstacles.
func (p *Placer) Queued(stack swarm.StackName) bool {
	p.mu.Lock()
	crowded := p.crowded[stack]
	p.mu.Unlock()
	return crowded && p.RollingBeside(stack) >= MaxRolling || p.occupancy.saturated(stack)
}

func (p *Placer) setCrowded(stack swarm.StackName, crowded bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if delete(p.crowded, stack); crowded {
		p.crowded[stack] = true
	}
}

// saturated reports whether MaxRolling stacks other than except have tasks in flight, and a ready
// node has as many as it can take. Any node counts, because all waiting stacks may be bound to it.
func (o *occupancy) saturated(except swarm.StackName) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	if len(o.inFlight)-number(o.inFlight[except] != nil) < MaxRolling {
		return false
	}
	for id, tasks := range o.inFlightOn {
		i, known := slices.BinarySearchFunc(o.nodes, id, func(n swarm.Node, id swarm.NodeID) int { return cmp.Compare(n.ID, id) })
		if known && o.nodes[i].State == swarm.NodeReady && tasks >= startCapacity(o.nodes[i]) {
			return true
		}
	}
	return false
}

func startCapacity(node swarm.Node) int {
	cpus := max(1, int(node.Description.Resources.NanoCPUs/1e9))
	return min(cpus*startsPerCPU, maxStarts)
}

// countInFlight updates the number of tasks that the stack's rollout has in flight on each node.
func (o *occupancy) countInFlight(view *store.View, stack swarm.StackName) {
	for _, node := range o.inFlight[stack] {
		if o.inFlightOn[node]--; o.inFlightOn[node] == 0 {
			delete(o.inFlightOn, node)
		}
	}
	delete(o.inFlight, stack)
	if !o.rolling[stack] {
		return
	}
	for task := range view.EachTask(stack) {
		if isInFlight(view, task) {
			o.inFlight[stack] = append(o.inFlight[stack], task.Node)
			o.inFlightOn[task.Node]++
		}
	}
}

// isInFlight reports whether a task costs its node more than it will after the rollout: it is being
// pulled or started, is a job or a pre_start step, or runs next to the task that it replaces.
func isInFlight(view *store.View, task *swarm.Task) bool {
	switch {
	case !holds(task), task.Desired > swarm.DesiredRun, task.Run != nil && !task.IsPreStart():
		return false
	case task.Status.State == swarm.TaskPrepared:
		return task.Desired == swarm.DesiredRun
	case task.Status.State < swarm.TaskHealthy, task.Job, task.IsPreStart():
		return true
	}
	old, found := view.Task(task.Replaces)
	return found && old.Status.State.Running()
}
