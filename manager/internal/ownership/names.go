package ownership

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Names translates between the IDs of volumes and their names, which differ after a transfer. Every
// name that a volume has had keeps leading to it, so an old revision or command finds the data.
type Names []swarm.VolumeName

// Of returns a volume's name.
func (n Names) Of(id swarm.VolumeID) swarm.VolumeID {
	for _, name := range n {
		if name.ID == id {
			return name.Name
		}
	}
	return id
}

// Owner returns the stack that a volume belongs to.
func (n Names) Owner(id swarm.VolumeID) swarm.StackName { return swarm.ServiceID(n.Of(id)).Stack() }

// Resolve returns the ID of the volume that has or had a name.
func (n Names) Resolve(name swarm.VolumeID) swarm.VolumeID {
	id := name
	for _, entry := range n {
		if entry.Name == name {
			return entry.ID
		}
		if slices.Contains(entry.Former, name) {
			id = entry.ID
		}
	}
	return id
}

// Declared returns the ID of a volume that a stack declares.
func Declared(stack swarm.StackName, volume swarm.Volume) swarm.VolumeID {
	return cmp.Or(volume.ID, swarm.NewVolumeID(stack, volume.Name))
}

// Owns reports whether a revision declares a volume as its own, as opposed to an external one.
func Owns(stack *swarm.Stack, id swarm.VolumeID) bool {
	return stack != nil && slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return !v.External && Declared(stack.Name, v) == id })
}

// Mounted returns the node-local volumes that a service mounts.
func Mounted(stack swarm.StackName, spec swarm.TaskSpec) (ids []swarm.VolumeID) {
	for _, mount := range spec.Mounts {
		if mount.Kind == swarm.MountVolume && mount.Source != "" {
			ids = append(ids, swarm.NewVolumeID(stack, mount.Source))
		}
	}
	return ids
}
