package volumeops

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeGroup returns the volumes that must move together with the given volume, and the services
// that mount them. Two volumes on a node must move together if one service mounts both.
func (c *Controller) volumeGroup(ctx context.Context, view *store.View, node swarm.NodeID, first swarm.VolumeID) (found []swarm.VolumeID, all []stackService, err error) {
	found = []swarm.VolumeID{first}
	for i := 0; i < len(found); i++ {
		services, err := c.mountingServices(ctx, view, node, found[i])
		if err != nil {
			return nil, nil, err
		}
		for _, service := range services {
			for _, id := range placement.MountedVolumes(service.stack, service.Service) {
				kept, _ := placement.VolumesNamed(view, id)
				if slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == node }) && !slices.Contains(found, id) {
					found = append(found, id)
				}
			}
		}
		all = append(all, services...)
	}
	slices.Sort(found)
	return found, all, nil
}

// firstReplicas returns one stand-in task for each of the services.
func firstReplicas(services []stackService) (tasks []swarm.Task) {
	for _, service := range services {
		task := firstReplica(service.stack, service.Service)
		if !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return t.Service == task.Service }) {
			tasks = append(tasks, task)
		}
	}
	return tasks
}

// stackService is a service and the name of its stack.
type stackService struct {
	stack swarm.StackName
	swarm.Service
}

// mountingServices returns the services that mount a volume on the given node. Services of the
// volume's own stack always count. Services of other stacks count only if they have a live task on
// that node.
func (c *Controller) mountingServices(ctx context.Context, view *store.View, node swarm.NodeID, id swarm.VolumeID) ([]stackService, error) {
	var all []stackService
	name := view.VolumeOwner(id)
	if record, found := view.Stack(name); found {
		for _, digest := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
			stack, err := c.state.Content(ctx, digest)
			if err != nil {
				return nil, err
			}
			if stack == nil {
				continue
			}
			for _, service := range stack.Services {
				all = append(all, stackService{name, service.ReplicaWith(name, id)})
			}
		}
	}
	for _, task := range view.TasksOn(node) {
		if service, found := c.state.ServiceOfTask(view, task); found && task.Status.State.Live() {
			all = append(all, stackService{task.Service.Stack(), service})
		}
	}

	var mounting []stackService
	for _, service := range all {
		if !slices.Contains(placement.MountedVolumes(service.stack, service.Service), id) {
			continue
		}
		if service.Mode.PerNode() {
			return nil, fmt.Errorf("service %s/%s is global and has a separate volume on each node", service.stack, service.Name)
		}
		mounting = append(mounting, service)
	}
	return mounting, nil
}
