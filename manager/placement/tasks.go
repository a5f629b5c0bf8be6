package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// WaitsForNode reports whether a task has no node yet.
func WaitsForNode(task swarm.Task) bool {
	return task.Node == "" && task.Status.State == swarm.TaskNew && task.Desired < swarm.DesiredStop
}

// TakesTasks reports whether new tasks can be scheduled on a node.
func TakesTasks(node swarm.Node) bool {
	return node.State == swarm.NodeReady && node.Availability == swarm.NodeActive
}

// IsRolling reports whether the stack has a rollout or rollback in progress.
func IsRolling(record swarm.StackRecord) bool {
	return !record.Leaves() && !record.IsStopped() && (record.Rollout.Phase == swarm.PhaseProgressing || record.Rollout.Phase == swarm.PhaseRollingBack)
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// placeTasks assigns a node and addresses to the decision's new tasks and to tasks that are still
// unscheduled.
func (p *Placer) placeTasks(view *store.View, stackView reconciler.View, decide *store.Decide) {
	created, steps := swarm.SplitRuns(decide.Decision.Create)
	p.setDataNodes(view, stackView, created)
	pending := slices.Clone(created)
	for _, task := range stackView.Tasks {
		cancels := func(d swarm.Desire) bool { return d.Task == task.ID && d.Desired >= swarm.DesiredStop }
		if WaitsForNode(task) && !slices.ContainsFunc(decide.Decision.Desire, cancels) {
			pending = append(pending, task)
		}
	}
	if len(pending)+len(steps) == 0 {
		return
	}

	table := p.bookFor(view, stackView.Record.Name, stacksOf(stackView), *decide)
	decide.Decision.Create = created
	for _, step := range steps {
		decide.Decision.Create = append(decide.Decision.Create, assignPreStart(step, stackView, table))
	}
	wanted := make([]scheduler.Wanted, 0, len(pending))
	for _, task := range pending {
		w := wantedOf(view, stackView, task)
		if _, defined := ServiceOf(stackView, task); !defined && task.Run == nil { // its volumes and constraints are unknown
			w.Blocked = "its revision was superseded"
		}
		wanted = append(wanted, w)
	}
	yieldToSuccessors(wanted, pending)
	p.protectSpread(wanted, stackView, pending, decide.Decision.Desire)
	placements, victims := p.occupancy.placeOver(wanted, stoppedFirst(stackView, created, pending[len(created):]))
	for _, task := range victims {
		decide.Decision.Desire = append(decide.Decision.Desire, swarm.Desire{Task: task, Desired: swarm.DesiredStop, Excused: "preempted by a production task"})
	}
	for i, placement := range placements {
		placed := pending[i]
		assignTo(&placed, placement, stackView, table)
		placed.Implicit = p.implicitVolumesOf(stackView, placed)
		if i < len(created) {
			decide.Decision.Create[i] = placed
		} else if placed.Node != "" || placed.Status.Message != pending[i].Status.Message {
			decide.Decision.Desire = append(decide.Decision.Desire, swarm.Desire{
				Task: placed.ID, Desired: placed.Desired, Node: placed.Node, Addresses: placed.Addresses, Message: placed.Status.Message, Claims: placed.Claims,
				Lineage: placed.Lineage, Implicit: placed.Implicit,
			})
		}
		if placed.Node != "" && placement.Node != "" { // a global service's task has a node even if it is rejected
			decide.Volumes = append(decide.Volumes, p.volumesOf(view, stackView, placed)...)
		}
	}
}

// yieldToSuccessors holds back a task while a newer one of its replica is about to create a volume. Placed
// together, they could each create it on a node of their own.
func yieldToSuccessors(wanted []scheduler.Wanted, pending []swarm.Task) {
	newest := make(map[swarm.Replica]int)
	for i, task := range pending {
		if task.Run != nil || task.Slot == 0 || wanted[i].Blocked != "" || len(wanted[i].NewVolumes) == 0 {
			continue
		}
		older, contested := newest[task.Replica()]
		if newest[task.Replica()] = i; !contested {
			continue
		}
		if task.Created.Before(pending[older].Created) {
			newest[task.Replica()], older = older, i
		}
		wanted[older].Blocked = "its successor is creating its volume"
	}
}

// assignTo applies a placement to task and allocates its addresses.
func assignTo(task *swarm.Task, placement scheduler.Placement, stackView reconciler.View, table *allocator.AddressTable) {
	if placement.Node == "" {
		markUnschedulable(task, placement.Why)
		return
	}
	task.Node = placement.Node
	task.Status.Message = ""
	task.Status.State = swarm.TaskAssigned
	service, found := ServiceOf(stackView, *task)
	if !found {
		return
	}
	task.Lineage = lineageOf(stackView, service, *task)
	task.Claims = &swarm.Claims{Resources: service.Reservations, Ports: service.Task.HostPorts}
	task.Claims.Resources.Generic = placement.Generic
	if len(task.Addresses) > 0 {
		return
	}
	addresses, err := table.Take(task.Service, addressRequests(service, task.Service.Stack(), table))
	if err != nil {
		if !service.Mode.PerNode() {
			task.Node, task.Claims, task.Lineage = "", nil, ""
		}
		markUnschedulable(task, err.Error())
		return
	}
	task.Addresses = addresses
}

// addressRequests returns one entry per network that a service's tasks attach to, with the static
// address if there is one.
func addressRequests(service swarm.Service, stack swarm.StackName, table *allocator.AddressTable) []swarm.Address {
	var requests []swarm.Address
	for _, attachment := range service.Task.Networks {
		requests = append(requests, swarm.Address{
			Network: swarm.FindNamedNetwork(stack, attachment.Network, table.Knows, table.KnownAs), IP: attachment.Address, IP6: attachment.Address6,
		})
	}
	return requests
}

// markUnschedulable records why a task cannot be placed. A task that is bound to a node cannot wait
// for another node. It is marked as rejected instead, and the reconciler retries later.
func markUnschedulable(task *swarm.Task, reason string) {
	task.Status.State, task.Status.Message = swarm.TaskNew, reason
	if task.Node != "" {
		task.Status.State, task.Status.Cause = swarm.TaskRejected, swarm.CauseEnvironment
		task.Desired = swarm.DesiredPrepare // a task that has ended must never be desired to run
	}
}

// ServiceOf returns the task's service from the revision that has the task's spec.
func ServiceOf(stackView reconciler.View, task swarm.Task) (swarm.Service, bool) {
	for _, stack := range stacksOf(stackView) {
		service, found := stack.Service(task.Service.Name())
		if found && service.Spec == task.Spec {
			return service.Replica(task.Slot), true
		}
	}
	return swarm.Service{}, false
}

// restartsAs is ServiceOf for a task's successor. A replica whose revision was superseded or renamed
// restarts with the healthy one until a rollout reaches it.
func restartsAs(stackView reconciler.View, task swarm.Task) (swarm.Service, bool) {
	if service, found := ServiceOf(stackView, task); found || task.Run != nil {
		return service, found
	}
	service, found := stackView.Healthy.Service(task.Service.Name())
	return service.Replica(task.Slot), found
}

// lastTask returns the most recent task in the same slot that was assigned to a node, or the zero
// Task.
func lastTask(tasks []swarm.Task, slotTask swarm.Task) (last swarm.Task) {
	for _, task := range tasks {
		if task.Service == slotTask.Service && task.Slot == slotTask.Slot && task.Node != "" && !task.Created.Before(last.Created) {
			last = task
		}
	}
	return last
}
