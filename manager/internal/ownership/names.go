package ownership

import (
	"cmp"
	"slices"
	"strings"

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

// Rename returns the names after a volume has been given one. No other volume keeps that name.
func (n Names) Rename(id, to swarm.VolumeID) Names {
	from := n.Of(id)
	if from == to {
		return n
	}
	next := slices.Clone(n)
	if !slices.ContainsFunc(next, func(entry swarm.VolumeName) bool { return entry.ID == id }) {
		next = append(next, swarm.VolumeName{ID: id})
	}
	for i := range next {
		entry := &next[i]
		if entry.ID == id {
			entry.Name, entry.Former = to, append(slices.Clip(entry.Former), from)
		} else if entry.Name == to {
			entry.Name = entry.ID
		}
		entry.Former = slices.DeleteFunc(slices.Clone(entry.Former), func(old swarm.VolumeID) bool { return old == to || old == entry.ID })
	}
	return next
}

// Bind returns a stack under the given name, with every reference to a volume replaced by the ID that
// resolve returns for it. A reference that has the right meaning already stays as it is, so a stack
// without transferred volumes keeps its digest. The caller must update the digests of the specs.
func Bind(stack swarm.Stack, name swarm.StackName, resolve func(swarm.VolumeID) swarm.VolumeID) swarm.Stack {
	bind := func(source string) string {
		switch id := resolve(swarm.NewVolumeID(stack.Name, source)); {
		case id == swarm.NewVolumeID(name, source) && stack.Name == name:
			return source
		case swarm.ServiceID(id).Stack() == name:
			return swarm.ServiceID(id).Name()
		default:
			return string(id)
		}
	}
	bound := stack
	bound.Name, bound.Volumes, bound.Services = name, slices.Clone(stack.Volumes), slices.Clone(stack.Services)
	for i, volume := range bound.Volumes {
		if bound.Volumes[i].ID = resolve(Declared(stack.Name, volume)); bound.Volumes[i].ID == swarm.NewVolumeID(name, volume.Name) {
			bound.Volumes[i].ID = ""
		}
	}
	for i := range bound.Services {
		service := &bound.Services[i]
		service.Task.Mounts = slices.Clone(service.Task.Mounts)
		for j, mount := range service.Task.Mounts {
			if mount.Kind == swarm.MountVolume && mount.Source != "" {
				service.Task.Mounts[j].Source = bind(mount.Source)
			}
		}
		if service.Backup != nil && !strings.HasPrefix(service.Backup.Volume, "@") { // a host directory belongs to any service that mounts it
			service.Backup = new(*service.Backup)
			service.Backup.Volume = bind(service.Backup.Volume)
		}
	}
	return bound
}

// Declared returns the ID of a volume that a stack declares.
func Declared(stack swarm.StackName, volume swarm.Volume) swarm.VolumeID {
	return cmp.Or(volume.ID, swarm.NewVolumeID(stack, volume.Name))
}

// NamedAfter reports whether a volume's name begins with that of a stack.
func NamedAfter(name swarm.VolumeID, stack swarm.StackName) bool {
	return strings.HasPrefix(string(name), string(stack)+"/")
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

// MountedByReplicas is Mounted with the implicit volumes of all replicas that a service has when its stack runs.
func MountedByReplicas(record swarm.StackRecord, service swarm.Service) []swarm.VolumeID {
	ids := Mounted(record.Name, service.Task)
	if len(service.Task.ImplicitVolumes()) == 0 {
		return ids
	}
	for slot := 2; slot <= max(service.Replicas, record.Scale[service.Name]); slot++ {
		replica := service.Replica(slot)
		ids = append(ids, Mounted(record.Name, swarm.TaskSpec{Mounts: replica.Task.ImplicitVolumes()})...)
	}
	return ids
}
