package state

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// MountedOn returns the live tasks on node that mount any of the volumes.
func (s *Cluster) MountedOn(view *store.View, node swarm.NodeID, ids []swarm.VolumeID) []swarm.Task {
	var users []swarm.Task
	for _, task := range view.TasksOn(node) {
		mounts := func(id swarm.VolumeID) bool { return slices.Contains(ids, id) }
		if task.Status.State.Live() && !task.ForRestore() && (slices.ContainsFunc(s.MountedBy(view, task), mounts) || s.binds(view, task, ids)) {
			users = append(users, task)
		}
	}
	return users
}

// binds reports whether a task mounts all or part of a host directory of its stack that has one of the IDs.
func (s *Cluster) binds(view *store.View, task swarm.Task, ids []swarm.VolumeID) bool {
	return slices.ContainsFunc(ids, func(id swarm.VolumeID) bool {
		root, isHost := hostdir.PathOf(id)
		if !isHost || view.VolumeOwner(id) != task.Service.Stack() {
			return false
		}
		service, found := s.ServiceOfTask(view, task)
		if !found {
			service.Task, _ = s.SpecOf(context.Background(), task) // as in MountedBy
		}
		return hostdir.MountsPartOf(&service.Task, root)
	})
}

// VolumeContent is Content for the code that backs up and restores, to which host directories are volumes.
func (s *Cluster) VolumeContent(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	stack, err := s.Content(ctx, digest)
	return hostdir.AsVolumes(stack, s.Store.View().ResolveVolume), err
}

// MountedBy returns the volumes that a task mounts, even if the task no longer matches the current
// spec of its service.
func (s *Cluster) MountedBy(view *store.View, task swarm.Task) []swarm.VolumeID {
	service, found := s.ServiceOfTask(view, task)
	if !found {
		var err error
		if service.Task, err = s.SpecOf(context.Background(), task); err != nil { // safe to ignore: the node refuses to copy a volume that is in use
			return nil
		}
	}
	return ownership.Mounted(task.ID.VolumeStack(task.Service), service.Task)
}

// UserOf names a live task that mounts the volume, or "".
func (s *Cluster) UserOf(view *store.View, volume swarm.KeptVolume) swarm.TaskID {
	if users := s.MountedOn(view, volume.Node, []swarm.VolumeID{volume.ID}); len(users) > 0 {
		return users[0].ID
	}
	return ""
}

// References returns who refers to which volume.
func (s *Cluster) References(ctx context.Context, view *store.View) *ownership.References {
	return ownership.Index(ownership.Cluster{
		Stacks: view.Stacks(), Names: view.VolumeNames(), Tasks: view.AllTasks(),
		Mounts: func(task swarm.Task) []swarm.VolumeID { return s.MountedBy(view, task) },
		Content: func(digest swarm.Digest) (*swarm.Stack, bool) {
			stack, err := s.Content(ctx, digest)
			return stack, err == nil
		},
	})
}
