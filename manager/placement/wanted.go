package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// If a service fails this many times on one node within this window, that node gets the lowest
// priority for the service. Only failures with the same task spec count. The values match Docker
// Swarm's.
const (
	maxNodeFailures = 5
	failureWindow   = 5 * time.Minute
)

// wantedOf converts a task to a scheduler request.
func wantedOf(view *store.View, stackView reconciler.View, task swarm.Task) scheduler.Wanted {
	service, _ := ServiceOf(stackView, task)
	return wantedBy(view, stackView, service, task)
}

func wantedBy(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) scheduler.Wanted {
	service = withPreStartVolumes(stackView, service)
	w := scheduler.Wanted{
		Task: task.ID, Service: task.Service, Slot: task.Slot, Node: task.Node,
		Reservations: service.Reservations, Constraints: service.Constraints, Spread: service.Spread, MaxPerNode: maxPerNode(stackView, service),
		HostPorts: service.Task.HostPorts, TakesPorts: stackView.Record.TakesPorts(), Platforms: service.Image.Platforms,
		Failing: failingNodes(stackView.Tasks, task.Service, service.Spec, view.Now()),
	}
	pinToImplicitVolumes(&w, view, stackView, service, task)
	service.Task = service.Task.WithoutImplicitVolumes()
	for _, id := range MountedVolumes(task.Service.Stack(), service) {
		if name := view.VolumeName(id); name != id {
			w.VolumeNames = append(w.VolumeNames, swarm.VolumeName{ID: id, Name: name})
		}
		kept, dropped := VolumesNamed(view, id)
		w.Dropped = append(w.Dropped, dropped...)
		if service.Mode.PerNode() {
			blockGlobal(&w, view, stackView, task, id, kept)
			continue // each node has its own copy
		}
		usable, creator := shareCopy(&w, view, stackView, service, task, id, usableVolumes(stackView, service, task, id, kept, dropped))
		if pinToData(&w, view, stackView, service, id, usable) {
			continue
		}
		node, obstacle := seedNode(view, stackView, usersOf(stackView, service, creator, id), id)
		if w.Blocked = cmp.Or(w.Blocked, obstacle); node != "" {
			w.Volumes = append(w.Volumes, swarm.KeptVolume{ID: id, Node: node})
		} else {
			w.NewVolumes = append(w.NewVolumes, id)
			avoidIdleCopies(&w, view, stackView, service, id, kept, idleCopies(stackView, task, kept, needsOwnNode(&w, service, id)))
			awaitNodeOfMember(&w, view, stackView, service, id, kept)
		}
	}
	w.Blocked = cmp.Or(w.Blocked, stackView.Versions.Refused[task.Spec])
	blockInRehearsal(&w, view, service, task)
	blockRevoked(&w, view, stackView.Record.Name, service)
	blockSecondServer(&w, stackView, service)
	colocateWithOwner(&w, stackView, service, task)
	if !service.Mode.PerNode() {
		w.Volumes = append(w.Volumes, inheritedVolumes(view, stackView, service, task)...)
		preferBindMountNode(&w, view, stackView, service, task)
		pinToWorkTree(&w, view, stackView, service)
		preferLastNode(&w, stackView, service, task)
		withVolumeGroup(&w, view, stackView, service)
		nearSharedPaths(&w, stackView, service)
		withSpread(&w, stackView, service)
	}
	return w
}

// blockGlobal holds the task of a global service while its node's copy of a volume cannot be used.
func blockGlobal(w *scheduler.Wanted, view *store.View, stackView reconciler.View, task swarm.Task, id swarm.VolumeID, kept []swarm.KeptVolume) {
	if slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == task.Node && view.HoldOn(v).Exclusive }) {
		w.Blocked = "volume " + view.VolumeName(id).Shown() + " is being backed up or restored"
	}
	blockUntilRestored(w, view, stackView, id, kept)
	blockUntilRecovered(w, view, id)
}

// colocateWithOwner keeps tasks that share a network, PID or IPC namespace on the same node. If the
// task that owns the namespace already has a node, that node is used. Otherwise the scheduler picks
// one node for all of them.
func colocateWithOwner(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	if service.Mode.PerNode() {
		return
	}
	owner := service.Task.Beside()
	if owner == "" {
		for _, stack := range stacksOf(stackView) {
			if slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return s.Task.Beside() == service.Name }) {
				owner = service.Name
			}
		}
	}
	if owner == "" {
		return
	}
	var last swarm.Task
	for _, other := range stackView.Tasks {
		isOwner := other.Service == swarm.NewServiceID(task.Service.Stack(), owner) && other.Slot == task.Slot && other.Node != "" &&
			other.Status.State.Live() && other.Desired < swarm.DesiredStop
		if isOwner && !other.Created.Before(last.Created) {
			last = other
		}
	}
	if last.Node != "" && owner != service.Name {
		w.Constraints = append(slices.Clone(w.Constraints), "node.id=="+string(last.Node))
		return
	}
	w.NewVolumes = append(w.NewVolumes, swarm.NewVolumeID(task.Service.Stack(), "network of "+owner)) // a pseudo-volume that keeps the tasks together
}

// failingNodes returns the sorted IDs of the nodes on which a service repeatedly fails with the
// given task spec. Tasks that ended for an outside reason, such as a lost node, do not count. If a
// node could not prepare the task, for example because the image pull failed, one failure is
// enough.
func failingNodes(tasks []swarm.Task, service swarm.ServiceID, spec swarm.Digest, now time.Time) []swarm.NodeID {
	failures := make(map[swarm.NodeID]int)
	var nodes []swarm.NodeID
	for _, task := range tasks {
		ended := task.Status.State == swarm.TaskFailed || task.Status.State == swarm.TaskRejected
		recent := now.Sub(task.Status.Since) <= failureWindow
		if !ended || !recent || task.Node == "" || task.Excused != "" || task.Service != service || task.Spec != spec {
			continue
		}
		failures[task.Node]++
		unprepared := task.Status.State == swarm.TaskRejected && task.Status.Cause == swarm.CauseEnvironment
		if (unprepared || failures[task.Node] >= maxNodeFailures) && !slices.Contains(nodes, task.Node) {
			nodes = append(nodes, task.Node)
		}
	}
	slices.Sort(nodes)
	return nodes
}
