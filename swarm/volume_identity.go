package swarm

import (
	"cmp"
	"slices"
	"time"
)

// VolumeIdentityLevel is the first data level at which volumes have a VolumeStamp.
const VolumeIdentityLevel = 15

// VolumeStamp identifies the data in a volume. It is stored in the volume's record, next to
// its files and in the records of its backups. The zero value means that the volume has no
// identity yet, because its node runs an older build or a restore is in progress.
type VolumeStamp struct {
	// UID is assigned when a volume starts empty. It follows the data through moves and restores.
	UID string `cbor:"1,keyasint,omitempty"`
	// Generation grows whenever other files become the volume: by a move, a restore or a replacement.
	Generation uint64    `cbor:"2,keyasint,omitempty"`
	Created    time.Time `cbor:"3,keyasint,omitzero"`  // when the volume with this UID started empty
	Since      time.Time `cbor:"4,keyasint,omitzero"`  // when this generation began
	Replaces   string    `cbor:"5,keyasint,omitempty"` // UID of the volume that was given up for this one
}

// Next returns the stamp of the following generation.
func (s VolumeStamp) Next(now time.Time) VolumeStamp {
	s.Generation, s.Since = s.Generation+1, now
	return s
}

// Supersedes reports whether s is a later generation of old, or replaced it. Since is compared
// too because generations are counted twice after a cluster restore.
func (s VolumeStamp) Supersedes(old VolumeStamp) bool {
	related := old.UID != "" && (s.UID == old.UID || s.Replaces == old.UID)
	return related && s.Generation > old.Generation && !s.Since.Before(old.Since)
}

// Satisfies reports whether files with stamp s may be used where want is expected.
func (s VolumeStamp) Satisfies(want VolumeStamp) bool {
	return s.UID == want.UID && s.Generation >= want.Generation || s.Supersedes(want)
}

// NewerThan reports whether s supersedes old, or belongs to a volume that was created later.
func (s VolumeStamp) NewerThan(old VolumeStamp) bool {
	return s.Supersedes(old) || old.UID != "" && s.UID != old.UID && s.Created.After(old.Created)
}

// StampState is how far a volume's node is with writing its stamp.
type StampState string

// The states of a stamp.
const (
	StampWritten StampState = ""        // the node has reported it
	StampNew     StampState = "new"     // the node stamps the volume unless it has a stamp, and may create it
	StampPending StampState = "pending" // the files were moved, restored or adopted: the node overwrites their stamp
)

// VolumeFault is why the files on a volume's node must not be used.
type VolumeFault string

// The faults of a volume.
const (
	VolumeMissing  VolumeFault = "missing"  // its directory is gone
	VolumeReplaced VolumeFault = "replaced" // its directory holds other data
	VolumeStale    VolumeFault = "stale"    // its directory holds an earlier generation
)

// VolumeCopy is a volume directory on a node's disk.
type VolumeCopy struct {
	ID      VolumeID    `cbor:"1,keyasint,omitempty"`
	Stamp   VolumeStamp `cbor:"2,keyasint,omitzero"`
	MovedTo NodeID      `cbor:"3,keyasint,omitempty"` // the volume lives on there: these files are stale
}

// VolumeReport lists the volume directories on a node. A nil report says nothing about them.
type VolumeReport struct {
	Copies  []VolumeCopy `cbor:"1,keyasint,omitempty"` // sorted by ID
	Partial bool         `cbor:"2,keyasint,omitempty"` // there may be more: too many, or unreadable ones
	// Awaited is set by a cluster restore and ends with the node's next session. Until then the
	// node may hold volumes that are newer than the cluster's state.
	Awaited bool `cbor:"3,keyasint,omitempty"`
}

// Find returns the node's directory of a volume.
func (r *VolumeReport) Find(id VolumeID) (VolumeCopy, bool) {
	if r == nil {
		return VolumeCopy{}, false
	}
	at, found := slices.BinarySearchFunc(r.Copies, id, func(c VolumeCopy, id VolumeID) int { return cmp.Compare(c.ID, id) })
	if !found {
		return VolumeCopy{}, false
	}
	return r.Copies[at], true
}

// AssignedVolume is what the cluster expects a volume's directory on a node to hold.
type AssignedVolume struct {
	ID      VolumeID    `cbor:"1,keyasint,omitempty"`
	Stamp   VolumeStamp `cbor:"2,keyasint,omitzero"`
	State   StampState  `cbor:"3,keyasint,omitempty"`
	MovedTo NodeID      `cbor:"4,keyasint,omitempty"` // the node marks its files as stale
}

// Assigned returns what the volume's node is told about it.
func (v KeptVolume) Assigned() AssignedVolume {
	assigned := AssignedVolume{ID: v.ID, Stamp: v.Stamp, State: v.StampState}
	if v.Moved() {
		assigned.MovedTo = v.Move.To
	}
	return assigned
}

// Check returns why a directory must not be used as the volume, or "". The manager checks
// before it places a task, and the node before it creates the container.
func (v AssignedVolume) Check(disk VolumeCopy, exists bool) VolumeFault {
	switch {
	case disk.MovedTo != "":
		return VolumeStale
	case v.Stamp.UID == "" || v.State == StampNew:
		return ""
	case !exists:
		return VolumeMissing
	case disk.Stamp.Satisfies(v.Stamp):
		return ""
	case disk.Stamp.UID == v.Stamp.UID:
		return VolumeStale
	}
	return VolumeReplaced
}

// Describe completes the sentence "volume shop/data on w1 …".
func (f VolumeFault) Describe() string {
	switch f {
	case VolumeMissing:
		return "is missing from the node's disk"
	case VolumeStale:
		return "is an outdated copy"
	}
	return "was replaced by other files"
}

// Current reports whether the record is the volume, and not what was given up or left by a move.
func (v KeptVolume) Current() bool { return v.Dropped.IsZero() && !v.Moved() }

// Identity returns the stamp of the data that a backup holds. A backup that recorded none
// belongs to the newest of the volumes that existed when it began; of an unstamped volume only
// Created is known. Backups of the same data have the same Created.
func (b Backup) Identity(volumes []KeptVolume) (stamp VolumeStamp) {
	if b.Stamp.UID != "" {
		return b.Stamp
	}
	for _, v := range volumes {
		if v.Stamp.UID == "" {
			v.Stamp.Created = v.Created
		}
		if v.ID == b.Volume && !v.Stamp.Created.After(b.Began) && !v.Stamp.Created.Before(stamp.Created) {
			stamp = v.Stamp
		}
	}
	return stamp
}

// UnrecordedCopies returns the stamped directories of a volume that nodes report and that the
// cluster has no record of, as after a cluster restore. Of each UID it returns the newest
// generation only. Records include all records of the volume.
func UnrecordedCopies(id VolumeID, nodes []Node, records []KeptVolume) []KeptVolume {
	var found []KeptVolume
	for i := range nodes {
		disk, _ := nodes[i].Description.Volumes.Find(id)
		recorded := func(v KeptVolume) bool { return v.ID == id && v.Node == nodes[i].ID }
		if disk.Stamp.UID != "" && !slices.ContainsFunc(records, recorded) {
			found = append(found, KeptVolume{ID: id, Node: nodes[i].ID, Created: disk.Stamp.Created, Stamp: disk.Stamp})
		}
	}
	all := slices.Concat(found, records)
	return slices.DeleteFunc(found, func(v KeptVolume) bool {
		return slices.ContainsFunc(all, func(other KeptVolume) bool { return other.Stamp.Supersedes(v.Stamp) })
	})
}

// AwaitsVolumeReport reports whether the node has not connected since the cluster was restored
// from a backup.
func (n *Node) AwaitsVolumeReport() bool {
	return n.Description.Volumes != nil && n.Description.Volumes.Awaited
}
