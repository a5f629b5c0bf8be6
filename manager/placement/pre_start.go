package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// assignPreStart gives a pre_start task its addresses. It runs on the node of the replica that waits
// for it, within that replica's reservations, so it is not scheduled.
func assignPreStart(task swarm.Task, stackView reconciler.View, table *allocator.AddressTable) swarm.Task {
	step, _ := ServiceOf(stackView, swarm.Task{Service: swarm.NewServiceID(task.Service.Stack(), task.Run.Step), Spec: task.Spec})
	addresses, err := table.Take(task.Service, addressRequests(step, task.Service.Stack(), table))
	if err != nil {
		markUnschedulable(&task, err.Error())
		return task
	}
	task.Addresses, task.Claims = addresses, &swarm.Claims{}
	return task
}

// withPreStartVolumes adds the volumes that only a service's pre_start steps mount, so that its
// replicas are placed where the steps find their data.
func withPreStartVolumes(stackView reconciler.View, service swarm.Service) swarm.Service {
	for _, stack := range stacksOf(stackView) {
		for _, step := range stack.PreStartSteps(service.Name) {
			if own, _ := stack.Service(service.Name); own.Spec != service.Spec {
				break
			}
			for _, mount := range step.Task.Mounts {
				same := func(m swarm.Mount) bool { return m.Source == mount.Source }
				if mount.Kind == swarm.MountVolume && mount.Source != "" && !slices.ContainsFunc(service.Task.Mounts, same) {
					service.Task.Mounts = append(slices.Clip(service.Task.Mounts), mount)
				}
			}
		}
	}
	return service
}
