package placement

import (
	"slices"
	"time"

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

// MountedByReplicas is MountedVolumes with the implicit volumes of all replicas.
func MountedByReplicas(record swarm.StackRecord, service swarm.Service) []swarm.VolumeID {
	return ownership.MountedByReplicas(record, service)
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

// volumesOf returns the volume records to write for a task that has just got its node.
func (p *Placer) volumesOf(view *store.View, stackView reconciler.View, task swarm.Task) []swarm.KeptVolume {
	service, found := ServiceOf(stackView, task)
	if !found {
		return nil
	}
	if !p.store.Speaks(swarm.ReplicaLevel) {
		task.Slot = 0
	}
	return newVolumes(view, stackView, withPreStartVolumes(stackView, service), task)
}

// newVolumes returns the records of the named volumes that are new on a task's node, that it puts back
// into use, or that gain its slot.
func newVolumes(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) []swarm.KeptVolume {
	var volumes []swarm.KeptVolume
	for _, id := range MountedVolumes(task.Service.Stack(), service) {
		var slots swarm.SlotSet
		existing := view.CopiesOf(id)
		if isRecordedOnWrite(task.Service.Stack(), service, id) && !slices.ContainsFunc(existing, func(v swarm.KeptVolume) bool { return v.Node == task.Node }) {
			continue // the store records it when it is written
		}
		if kept, _ := VolumesNamed(view, id); task.Run == nil && !task.Job && ownsVolume(stackView, id) && !isSoleSurvivor(stackView, task, kept) {
			slots = swarm.NewSlotSet(task.Slot)
		}
		idx := slices.IndexFunc(existing, func(v swarm.KeptVolume) bool { return v.Node == task.Node })
		if idx < 0 {
			asked := slices.ContainsFunc(existing, func(v swarm.KeptVolume) bool { return v.Asked }) // recreated after being lost or released
			if _, copies := OriginalVolume(view, id); copies {
				asked = true
			}
			volumes = append(volumes, swarm.KeptVolume{ID: id, Node: task.Node, Created: task.Created, Asked: asked, Slots: slots})
		} else if kept := existing[idx]; !kept.Orphan.IsZero() || slots.Without(kept.Slots) != "" {
			kept.Orphan, kept.Slots = time.Time{}, slots
			volumes = append(volumes, kept)
		}
	}
	return volumes
}

// ownsVolume reports whether a volume is the stack's own, and not an external one.
func ownsVolume(stackView reconciler.View, id swarm.VolumeID) bool {
	return swarm.ServiceID(id).Stack() == stackView.Record.Name || ownership.Owns(stackView.Accepted, id) || ownership.Owns(stackView.Healthy, id)
}

// inheritedVolumes returns the volumes that a newer revision added and seeded with the data of the
// replica's container. It applies during a rollback to a revision that does not have those volumes.
func inheritedVolumes(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) []swarm.KeptVolume {
	last := lastTask(stackView.Tasks, task).Node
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

// OriginalVolume returns the home's external volume of which id is another environment's version, if that can be
// created empty. A network share or host directory cannot.
func OriginalVolume(view *store.View, id swarm.VolumeID) (swarm.KeptVolume, bool) {
	name, environment := swarm.SplitEnvironment(string(id))
	if environment == "" {
		return swarm.KeptVolume{}, false
	}
	if kept, _ := VolumesNamed(view, swarm.VolumeID(name)); len(kept) > 0 && kept[0].Asked {
		return kept[0], true
	}
	return swarm.KeptVolume{}, false
}
