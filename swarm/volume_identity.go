package swarm

import (
	"cmp"
	"slices"
	"time"
)

// VolumeIdentityLevel is the first data level (state format version) at which volumes have a
// VolumeStamp.
const VolumeIdentityLevel = 15

// VolumeStamp identifies the data in a volume by a unique ID and a generation. It is stored in
// three places: in the volume's record, on disk next to its files, and in the records of its
// backups. The zero value means that the volume has no identity yet, because its node runs an older
// build or a restore is in progress.
type VolumeStamp struct {
	// UID is assigned when a volume starts empty. It follows the data through moves and restores.
	UID string `cbor:"1,keyasint,omitempty"`
	// Generation is incremented whenever the volume's files are swapped by a move, a restore or a
	// replacement.
	Generation uint64    `cbor:"2,keyasint,omitempty"`
	Created    time.Time `cbor:"3,keyasint,omitzero"`  // when the volume with this UID started empty
	Since      time.Time `cbor:"4,keyasint,omitzero"`  // when this generation began
	Replaces   string    `cbor:"5,keyasint,omitempty"` // UID of the volume that this one replaced

	Epoch Epoch `cbor:"6,keyasint,omitempty" json:",omitempty"` // in which this generation began
}

// Next returns the stamp of the next generation.
func (s VolumeStamp) Next(now time.Time) VolumeStamp {
	s.Generation, s.Since = s.Generation+1, now
	return s
}

// Supersedes reports whether s is a later generation of the same volume as the other stamp, or of a
// volume that replaced it. Two copies of a cluster count generations independently, so the later
// epoch decides between them. The Since times are compared too, because older builds reused
// generation numbers after a cluster restore.
func (s VolumeStamp) Supersedes(old VolumeStamp) bool {
	related := old.UID != "" && (s.UID == old.UID || s.Replaces == old.UID)
	if s.Epoch != old.Epoch && !s.sameGeneration(old) {
		return related && s.Epoch > old.Epoch
	}
	return related && s.Generation > old.Generation && !s.Since.Before(old.Since)
}

// sameGeneration recognizes a stamp that has lost its epoch on a node with an older build.
func (s VolumeStamp) sameGeneration(other VolumeStamp) bool {
	return s.Generation == other.Generation && s.Since.Equal(other.Since)
}

// Satisfies reports whether files with stamp s may be used for a volume that expects the given
// stamp.
func (s VolumeStamp) Satisfies(want VolumeStamp) bool {
	sameEpoch := s.Epoch == want.Epoch || s.sameGeneration(want)
	return s.UID == want.UID && sameEpoch && s.Generation >= want.Generation || s.Supersedes(want)
}

// NewerThan reports whether s supersedes the other stamp, or belongs to a volume that was created
// later.
func (s VolumeStamp) NewerThan(old VolumeStamp) bool {
	return s.Supersedes(old) || old.UID != "" && s.UID != old.UID && s.Created.After(old.Created)
}

// StampState tracks whether a volume's node has written its stamp.
type StampState string

// The stamp states.
const (
	StampWritten StampState = ""        // the node has reported the stamp
	StampNew     StampState = "new"     // the node may create the volume, and writes the stamp if the files have none
	StampPending StampState = "pending" // the files were moved, restored or adopted: the node overwrites their stamp
)

// VolumeFault is the reason a volume's files on its node must not be used.
type VolumeFault string

// The volume faults.
const (
	VolumeMissing  VolumeFault = "missing"  // the directory does not exist
	VolumeReplaced VolumeFault = "replaced" // the directory holds different data
	VolumeStale    VolumeFault = "stale"    // the directory holds an earlier generation
)

// VolumeCopy is a volume directory on a node's disk.
type VolumeCopy struct {
	ID      VolumeID    `cbor:"1,keyasint,omitempty"`
	Stamp   VolumeStamp `cbor:"2,keyasint,omitzero"`
	MovedTo NodeID      `cbor:"3,keyasint,omitempty"`                   // node to which the volume was moved; if set, these files are stale
	Project string      `cbor:"4,keyasint,omitempty" json:",omitempty"` // see AssignedVolume
	Slots   SlotSet     `cbor:"5,keyasint,omitempty" json:",omitempty"` // likewise

	// Postgres lists the PostgreSQL data directories in the volume, sorted. Each entry is a major version, a
	// space and a relative path, such as "18 18/docker", and ends with a newline.
	Postgres string `cbor:"6,keyasint,omitempty" json:",omitempty"`
}

// AsideCopy is data of a volume that its node has set aside, and keeps for SetAsideFor.
type AsideCopy struct {
	Volume VolumeID    `cbor:"1,keyasint,omitempty"`
	ID     string      `cbor:"2,keyasint,omitempty"` // unique among the volume's copies on the node
	Reason AsideReason `cbor:"3,keyasint,omitempty"`
	Since  time.Time   `cbor:"4,keyasint,omitzero"`
	Stamp  VolumeStamp `cbor:"5,keyasint,omitzero"`
	Slots  SlotSet     `cbor:"6,keyasint,omitempty" json:",omitempty"`

	// Taken is the time of the data, if that can be long before Since: the last sync of a standby copy, or
	// the last change to a deleted volume. Like Size, it is zero until the node has measured the copy.
	Taken time.Time `cbor:"7,keyasint,omitzero" json:",omitzero"`
	Size  int64     `cbor:"8,keyasint,omitempty" json:",omitempty"` // bytes on disk
}

// AsideReason records why data was set aside.
type AsideReason string

// The reasons.
const (
	AsideDeleted  AsideReason = "deleted"  // or released, or given up for a copy on another node
	AsideReplaced AsideReason = "replaced" // by a restore or an undo
	AsideStandby  AsideReason = "standby"  // a standby copy that was no longer needed
	AsideSeed     AsideReason = "seed"     // a backup that was loaded, and perhaps masked, for other environments
	// AsideEmpty replaces the reason of a copy without files. A node lists those on request, but does not report them.
	AsideEmpty AsideReason = "empty"
)

// VolumeReport lists the volume directories on a node. A nil report means that they are unknown.
type VolumeReport struct {
	Copies  []VolumeCopy `cbor:"1,keyasint,omitempty"` // sorted by ID
	Partial bool         `cbor:"2,keyasint,omitempty"` // the list may be incomplete: there were too many, or some were unreadable
	// Awaited is set by a cluster restore and cleared by the node's next session. Until then, the
	// node may hold volumes that are newer than the cluster state.
	Awaited bool `cbor:"3,keyasint,omitempty"`
	// OfWorker is set with Awaited if the node may have survived. A restore presumes that the managers have not.
	OfWorker bool `cbor:"430,keyasint,omitempty" json:",omitempty"`

	Aside []AsideCopy `cbor:"4,keyasint,omitempty" json:",omitempty"` // newest first; without empty ones
}

// Find returns the node's copy of the volume with the given ID.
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

// AssignedVolume describes the expected contents of a volume's directory on a node.
type AssignedVolume struct {
	ID      VolumeID    `cbor:"1,keyasint,omitempty"`
	Stamp   VolumeStamp `cbor:"2,keyasint,omitzero"`
	State   StampState  `cbor:"3,keyasint,omitempty"`
	MovedTo NodeID      `cbor:"4,keyasint,omitempty"` // if set, the node marks its files as stale

	// Project is the directory from which `gitswarm up` started the volume's stack. The node stores the
	// first one with the files, which outlive a local cluster.
	Project string `cbor:"5,keyasint,omitempty" json:",omitempty"`

	// Unsynced is set while the volume's standby copy may lack writes. A host shutdown waits for it.
	Unsynced bool `cbor:"6,keyasint,omitempty" json:",omitempty"`

	// Slots is KeptVolume.Slots. The node stores it with the files, which can outlive their record.
	Slots SlotSet `cbor:"7,keyasint,omitempty" json:",omitempty"`
}

// Assigned returns the volume in the form that is sent to its node.
func (v KeptVolume) Assigned() AssignedVolume {
	assigned := AssignedVolume{ID: v.ID, Stamp: v.Stamp, State: v.StampState}
	if v.Moved() {
		assigned.MovedTo = v.Move.To
	}
	return assigned
}

// Check returns the fault that prevents a directory from being used as the volume, or "" if there
// is none. The manager calls it before placing a task. The node calls it again before creating the
// container.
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

// Describe returns a phrase that completes the sentence "volume shop/data on w1 …".
func (f VolumeFault) Describe() string {
	switch f {
	case VolumeMissing:
		return "is missing from the node's disk"
	case VolumeStale:
		return "is an outdated copy"
	}
	return "was replaced by other files"
}

// Current reports whether the record is the live volume, as opposed to a dropped volume or the copy
// left by a move.
func (v KeptVolume) Current() bool { return v.Dropped.IsZero() && !v.Moved() }

// Identity returns the stamp that identifies the data in the backup. If the backup has no stamp,
// Identity uses the stamp of the newest volume that existed when the backup began. If that volume
// has no stamp either, only Created is set. In every case, backups of the same data have the same
// Created time.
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

// UnrecordedCopies returns the copies of a volume that nodes report but the cluster has no record
// of. Such copies can exist after a cluster restore. It returns only copies that have a stamp, and
// only the newest generation of each UID. The records argument must include every record of the
// volume.
func UnrecordedCopies(id VolumeID, nodes []Node, records []KeptVolume) []KeptVolume {
	var found []KeptVolume
	for i := range nodes {
		disk, _ := nodes[i].Description.Volumes.Find(id)
		recorded := func(v KeptVolume) bool { return v.ID == id && v.Node == nodes[i].ID }
		if disk.Stamp.UID != "" && !slices.ContainsFunc(records, recorded) {
			found = append(found, KeptVolume{ID: id, Node: nodes[i].ID, Created: disk.Stamp.Created, Stamp: disk.Stamp, Slots: disk.Slots})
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

// AwaitedWorker returns a worker that has not connected since the cluster was restored from a backup.
func AwaitedWorker(nodes []Node) (Node, bool) {
	for i := range nodes {
		if node := &nodes[i]; node.AwaitsVolumeReport() && node.Description.Volumes.OfWorker {
			return *node, true
		}
	}
	return Node{}, false
}

// Unconfirmed reports whether a restored cluster cannot tell yet that a volume on the given node has
// the newest data, and returns a worker that may have newer data. A node that was away does not know
// whether its volume was restored elsewhere.
func (v KeptVolume) Unconfirmed(home Node, nodes []Node, epoch Epoch) (Node, bool) {
	if !home.Returned || !v.Current() || v.Stamp.Epoch == epoch {
		return Node{}, false
	}
	return AwaitedWorker(nodes)
}
