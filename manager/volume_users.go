package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// volumeGroup returns the volumes that must move together with the given volume, and the services
// that mount them. Two volumes on a node must move together if one service mounts both.
func (s *clusterState) volumeGroup(ctx context.Context, view *store.View, node swarm.NodeID, first swarm.VolumeID) (found []swarm.VolumeID, all []stackService, err error) {
	found = []swarm.VolumeID{first}
	for i := 0; i < len(found); i++ {
		services, err := s.mountingServices(ctx, view, node, found[i])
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
func (s *clusterState) mountingServices(ctx context.Context, view *store.View, node swarm.NodeID, id swarm.VolumeID) ([]stackService, error) {
	var all []stackService
	name := view.VolumeOwner(id)
	if record, found := view.Stack(name); found {
		for _, digest := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
			stack, err := s.content(ctx, digest)
			if err != nil {
				return nil, err
			}
			if stack == nil {
				continue
			}
			for _, service := range stack.Services {
				all = append(all, stackService{name, service})
			}
		}
	}
	for _, task := range view.TasksOn(node) {
		if service, found := s.serviceOfTask(view, task); found && task.Status.State.Live() {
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

// mountedOn returns the live tasks on node that mount any of the volumes.
func (s *clusterState) mountedOn(view *store.View, node swarm.NodeID, ids []swarm.VolumeID) []swarm.Task {
	var users []swarm.Task
	for _, task := range view.TasksOn(node) {
		mounts := func(id swarm.VolumeID) bool { return slices.Contains(ids, id) }
		if task.Status.State.Live() && !task.ForRestore() && slices.ContainsFunc(s.mountedBy(view, task), mounts) {
			users = append(users, task)
		}
	}
	return users
}

// mountedBy returns the volumes that a task mounts, even if the task no longer matches the current
// spec of its service.
func (s *clusterState) mountedBy(view *store.View, task swarm.Task) []swarm.VolumeID {
	service, found := s.serviceOfTask(view, task)
	if !found {
		var err error
		if service.Task, err = s.specOf(context.Background(), task); err != nil { // safe to ignore: the node refuses to copy a volume that is in use
			return nil
		}
	}
	return ownership.Mounted(task.ID.VolumeStack(task.Service), service.Task)
}
