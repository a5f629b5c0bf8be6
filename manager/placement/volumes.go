package placement

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// MountedVolumes returns the named volumes that a service mounts.
func MountedVolumes(stack swarm.StackName, service swarm.Service) []swarm.VolumeID {
	return ownership.Mounted(stack, service.Task)
}

// VolumesNamed returns all copies of the volume with the given ID. The first result lists the
// active copies. The second lists copies that were released or moved away but are still on their
// node's disk.
func VolumesNamed(view *store.View, id swarm.VolumeID) (kept, dropped []swarm.KeptVolume) {
	for _, volume := range view.CopiesOf(id) {
		switch {
		case volume.Mount != nil:
		case volume.Dropped.IsZero() && !volume.Moved():
			kept = append(kept, volume)
		default:
			dropped = append(dropped, volume)
		}
	}
	return kept, dropped
}

// volumesOf returns the volume records to write for a task. These cover the named volumes that are
// new on the task's node, and the orphaned volumes that the task puts back into use.
func volumesOf(view *store.View, stackView reconciler.View, task swarm.Task) []swarm.KeptVolume {
	service, found := ServiceOf(stackView, task)
	if !found {
		return nil
	}
	return newVolumes(view, withPreStartVolumes(stackView, service), task)
}

func newVolumes(view *store.View, service swarm.Service, task swarm.Task) []swarm.KeptVolume {
	var volumes []swarm.KeptVolume
	for _, id := range MountedVolumes(task.Service.Stack(), service) {
		existing := view.VolumesOf(swarm.ServiceID(id).Stack())
		idx := slices.IndexFunc(existing, func(v swarm.KeptVolume) bool { return v.ID == id && v.Node == task.Node })
		if idx < 0 {
			userCreated := func(v swarm.KeptVolume) bool { return v.ID == id && v.Asked } // recreated after being lost or released
			volumes = append(volumes, swarm.KeptVolume{ID: id, Node: task.Node, Created: task.Created, Asked: slices.ContainsFunc(existing, userCreated)})
		} else if kept := existing[idx]; !kept.Orphan.IsZero() {
			kept.Orphan = swarm.KeptVolume{}.Orphan
			volumes = append(volumes, kept)
		}
	}
	return volumes
}

// usableVolumes returns the copies of a volume that a task may use:
//   - A replica keeps the copy on the node where it last ran, and follows it if it moves or fails over.
//   - A new replica may take any copy that no other replica of its service uses. If there is none,
//     it creates its own.
//   - If other services mount the volume too, replicas share the existing copies.
//   - The first replica gets the original, not a copy left behind by an additional replica.
func usableVolumes(stackView reconciler.View, service swarm.Service, task swarm.Task, id swarm.VolumeID, kept, dropped []swarm.KeptVolume) []swarm.KeptVolume {
	last := lastNode(stackView.Tasks, task)
	for _, volume := range kept {
		if volume.Node == last {
			return []swarm.KeptVolume{volume}
		}
	}
	for _, volume := range kept {
		continues := func(old swarm.KeptVolume) bool {
			return old.Node == last && old.Moved() && old.Stamp.UID == volume.Stamp.UID && (old.Stamp.UID != "" || old.Move.To == volume.Node)
		}
		if last != "" && (volume.Failover.From == last || slices.ContainsFunc(dropped, continues)) {
			return []swarm.KeptVolume{volume}
		}
	}
	if !isShared(stackView, service, id) {
		kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool {
			return slices.ContainsFunc(stackView.Tasks, func(t swarm.Task) bool {
				return t.Service == task.Service && t.Slot != task.Slot && t.Node == v.Node && t.Status.State.Live()
			})
		})
	}
	if task.Slot > 1 || len(kept) < 2 {
		return kept
	}
	return originals(stackView, id, kept)
}

// originals selects the copies of a volume that are most likely the original. It prefers copies
// that a service's first replica is using, and among those the ones with the oldest data. The task
// history cannot be used for this, because it is lost when a service is scaled to 0 or renamed.
func originals(stackView reconciler.View, id swarm.VolumeID, kept []swarm.KeptVolume) []swarm.KeptVolume {
	inUse := slices.DeleteFunc(slices.Clone(kept), func(v swarm.KeptVolume) bool {
		return !slices.ContainsFunc(stackView.Tasks, func(t swarm.Task) bool {
			if t.Node != v.Node || t.Slot > 1 || t.Run != nil || !t.Status.State.Live() {
				return false
			}
			service, _ := ServiceOf(stackView, t)
			return slices.Contains(MountedVolumes(t.Service.Stack(), service), id)
		})
	})
	if len(inUse) > 0 {
		kept = inUse
	}
	byAge := func(a, b swarm.KeptVolume) int { // unlike the record, the stamp survives restores
		return cmp.Or(a.Stamp.Created, a.Created).Compare(cmp.Or(b.Stamp.Created, b.Created))
	}
	oldest := slices.MinFunc(kept, byAge)
	return slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { return byAge(v, oldest) > 0 })
}

// isShared reports whether services other than service can mount the volume.
func isShared(stackView reconciler.View, service swarm.Service, id swarm.VolumeID) bool {
	if !ownsVolume(stackView, id) {
		return true
	}
	for _, stack := range stacksOf(stackView) {
		for _, other := range stack.Services {
			if swarm.DeclaredService(other.Name) != service.Name && slices.Contains(MountedVolumes(stackView.Record.Name, other), id) {
				return true
			}
		}
	}
	return false
}

// ownsVolume reports whether a volume is the stack's own, and not an external one.
func ownsVolume(stackView reconciler.View, id swarm.VolumeID) bool {
	return swarm.ServiceID(id).Stack() == stackView.Record.Name || ownership.Owns(stackView.Accepted, id) || ownership.Owns(stackView.Healthy, id)
}

// seedNode returns the node on which a new volume must be created, or "" if any node will do. A
// volume that is seeded from the replica's previous container must be on that container's node.
func seedNode(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task, id swarm.VolumeID) swarm.NodeID {
	last := lastTask(stackView.Tasks, task)
	node, known := view.Node(last.Node)
	if !known || !TakesTasks(node) {
		return ""
	}
	old, found := ServiceOf(stackView, last)
	if !found {
		return ""
	}
	for _, mount := range policy.Inherited(old, service) {
		if swarm.NewVolumeID(stackView.Record.Name, mount.Source) == id {
			return last.Node
		}
	}
	return ""
}

// inheritedVolumes returns the volumes that a newer revision added and seeded with the data of the
// replica's container. It applies during a rollback to a revision that does not have those volumes.
func inheritedVolumes(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) []swarm.KeptVolume {
	last := lastNode(stackView.Tasks, task)
	node, known := view.Node(last)
	if !known || !TakesTasks(node) {
		return nil
	}
	var volumes []swarm.KeptVolume
	for _, stack := range stacksOf(stackView) {
		newer, found := stack.Service(service.Name)
		if !found || newer.Spec == service.Spec {
			continue
		}
		for _, mount := range policy.Inherited(service, newer) {
			kept, _ := VolumesNamed(view, swarm.NewVolumeID(stackView.Record.Name, mount.Source))
			for _, volume := range kept {
				if volume.Node == last {
					volumes = append(volumes, volume)
				}
			}
		}
	}
	return volumes
}
