package placement

import (
	"cmp"
	"slices"
	"time"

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

	// slowStart is how long a container may run without becoming healthy, or a job without completing,
	// before it is more likely to be stuck or waiting than to be starting.
	slowStart = time.Minute
)

const (
	reasonSaturated = "other stacks are rolling out, and a node is busy starting their containers"
	reasonCrowded   = "other stacks are rolling out, and no node has room for a new replica next to the old one"
)

// flight describes the tasks of one rollout for which isInFlight holds.
type flight struct {
	nodes     []swarm.NodeID // one entry per task
	lastStart time.Time      // of their containers
	active    bool           // one of them is not running yet, or is a healthy replica
}

// stuck reports whether the rollout only waits for containers that started long ago.
func (f flight) stuck(now time.Time) bool { return !f.active && now.Sub(f.lastStart) >= slowStart }

// Saturated reports whether the rollouts in progress keep further ones from beginning. That can end
// without a change to the store, when a rollout turns out to be stuck.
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

// saturated reports whether MaxRolling stacks other than except have tasks in flight and are not
// stuck, and a ready node has as many tasks as it can take. Any node counts, because all waiting
// stacks may be bound to it.
func (o *occupancy) saturated(except swarm.StackName) bool {
	o.mu.Lock()
	defer o.mu.Unlock()

	o.catchUp()
	moving, now := 0, o.store.Now()
	for stack, f := range o.inFlight {
		if moving += number(stack != except && !f.stuck(now)); moving == MaxRolling {
			break
		}
	}
	if moving < MaxRolling {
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
	for _, node := range o.inFlight[stack].nodes {
		if o.inFlightOn[node]--; o.inFlightOn[node] == 0 {
			delete(o.inFlightOn, node)
		}
	}
	delete(o.inFlight, stack)
	if !o.rolling[stack] {
		return
	}
	var f flight
	for task := range view.EachTask(stack) {
		if !isInFlight(view, task) {
			continue
		}
		f.nodes = append(f.nodes, task.Node)
		o.inFlightOn[task.Node]++
		state := task.Status.State
		f.active = f.active || !state.Running() || state == swarm.TaskHealthy && !task.Job && !task.IsPreStart()
		if task.Status.Started.After(f.lastStart) {
			f.lastStart = task.Status.Started
		}
	}
	if len(f.nodes) > 0 {
		o.inFlight[stack] = f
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
