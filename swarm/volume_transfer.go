package swarm

import (
	"slices"
	"strings"
)

// VolumeName is the name of a volume that was renamed or handed to another stack. A transfer changes
// only the name: records, directories, backups and mounts keep the ID that the volume was created with.
type VolumeName struct {
	ID     VolumeID   `cbor:"1,keyasint,omitempty"`
	Name   VolumeID   `cbor:"2,keyasint,omitempty"` // its stack owns the volume
	Former []VolumeID `cbor:"3,keyasint,omitempty"` // earlier names, other than ID
}

// Transfer is what a stack takes over at the moment when a revision is accepted.
type Transfer struct {
	Volumes []VolumeName `cbor:"1,keyasint,omitempty"` // without Former

	// From is the former name of a renamed stack. Its record, tasks, variables and keys move.
	From StackName `cbor:"2,keyasint,omitempty"`
	// Revisions replaces the contents in that record by equivalents that mount their volumes by ID,
	// because a plain name would refer to a volume of the new stack.
	Revisions map[Digest]Digest `cbor:"3,keyasint,omitempty"`
}

// WithVolumeIDs returns the spec with the IDs of its volumes in place of their names within a stack.
func (t TaskSpec) WithVolumeIDs(stack StackName) TaskSpec {
	t.Mounts = slices.Clone(t.Mounts)
	for i, mount := range t.Mounts {
		if mount.Kind == MountVolume && mount.Source != "" {
			t.Mounts[i].Source = string(NewVolumeID(stack, mount.Source))
		}
	}
	return t
}

// VolumeStack returns the stack whose volumes the plain names in a task's spec refer to. That is
// the stack in the task's ID, which differs from that of its service after a rename.
func (id TaskID) VolumeStack(service ServiceID) StackName {
	if stack, _, qualified := strings.Cut(string(id), "/"); qualified {
		return StackName(stack)
	}
	return service.Stack()
}
