package swarm

import (
	"strings"
	"time"
)

// KeptVolume is the cluster's record of a named volume on a node.
type KeptVolume struct {
	ID      VolumeID  `cbor:"1,keyasint,omitempty"`
	Node    NodeID    `cbor:"2,keyasint,omitempty"`
	Created time.Time `cbor:"3,keyasint,omitzero"`
	Orphan  time.Time `cbor:"4,keyasint,omitzero"` // when its stack was removed; the volume is deleted VolumeKept later
	Dropped time.Time `cbor:"5,keyasint,omitzero"` // when it was marked for deletion; the record remains until the node has deleted it

	Move *VolumeMove `cbor:"120,keyasint,omitempty"` // current or most recent move to another node

	Asked bool   `cbor:"121,keyasint,omitempty"` // created by an operator, and deleted only on request
	Mount *Mount `cbor:"122,keyasint,omitempty"` // set if it is a network share or a per-node directory; Mount.Target and Node are then empty
	Held  bool   `cbor:"130,keyasint,omitempty"` // locked while its files are being backed up or restored
	Aside bool   `cbor:"131,keyasint,omitempty"` // the data was still needed when the volume was dropped, so the node retains it for SetAsideFor

	Stamp      VolumeStamp `cbor:"160,keyasint,omitzero"`
	StampState StampState  `cbor:"161,keyasint,omitempty"`
	Fault      VolumeFault `cbor:"162,keyasint,omitempty"` // from the node's last report; while it is set, tasks that use the volume are not scheduled

	// Slots are the replicas whose data this copy holds. The numbers apply to every service that mounts
	// the volume. It is empty until a replica has used the copy, and for a global service.
	Slots SlotSet `cbor:"180,keyasint,omitempty" json:",omitempty"`

	Standby  StandbyCopy `cbor:"170,keyasint,omitzero"`
	Failover Failover    `cbor:"171,keyasint,omitzero"`

	// EarlierStandby is the copy on a former standby node that is down, or that has the best copy of a lost volume.
	EarlierStandby StandbyCopy `cbor:"172,keyasint,omitzero" json:",omitzero"`
}

// clusterVolumes takes the place of the stack name in the ID of a cluster-scoped volume. It is not
// a valid stack name, so the IDs cannot collide.
const clusterVolumes = "_"

// NewExternalVolumeID returns the ID for an external volume name in a Compose file. The name refers
// to another stack's volume (STACK/NAME) or to a cluster-scoped volume.
func NewExternalVolumeID(name string) VolumeID { return NewVolumeID(clusterVolumes, name) }

// Shown returns the volume's display name: "shop/data", or "media" for a cluster-scoped volume.
func (v VolumeID) Shown() string { return strings.TrimPrefix(string(v), clusterVolumes+"/") }

const (
	// VolumeKept is how long a volume is retained after its stack is removed.
	VolumeKept = 7 * 24 * time.Hour
	// MovedKept is how long the source node retains a volume's files after a move.
	MovedKept = 24 * time.Hour
)

// Moving reports whether the volume is being moved to another node.
func (v KeptVolume) Moving() bool {
	return v.Move != nil && v.Move.Ended.IsZero() && v.Dropped.IsZero()
}

// Precopying reports whether the volume is being copied to the destination of a move while its
// services still run. After that, it cannot be used until the move ends.
func (v KeptVolume) Precopying() bool { return v.Moving() && v.Move.Precopy }

// Moved reports whether the volume was moved to another node. The record then describes the unused
// copy left on the source node.
func (v KeptVolume) Moved() bool {
	return v.Move != nil && !v.Move.Ended.IsZero() && v.Move.Problem == ""
}

// Former searches the given volumes for the copy that v's last move left on the source node.
func (v KeptVolume) Former(all []KeptVolume) (KeptVolume, bool) {
	for _, old := range all {
		if old.ID == v.ID && old.Moved() && old.Dropped.IsZero() && old.Move.To == v.Node {
			return old, true
		}
	}
	return KeptVolume{}, false
}

// VolumeMove tracks the progress of moving volumes to another node. Volumes that are mounted by the
// same service move together.
type VolumeMove struct {
	To      NodeID    `cbor:"1,keyasint,omitempty"`
	Began   time.Time `cbor:"2,keyasint,omitzero"`  // unique among moves from the same node
	Size    int64     `cbor:"3,keyasint,omitempty"` // total bytes on disk of all volumes in the move
	Copied  int64     `cbor:"4,keyasint,omitempty"` // bytes of Size copied so far
	Checked int64     `cbor:"5,keyasint,omitempty"` // bytes of Size verified so far, after the copy
	Ended   time.Time `cbor:"6,keyasint,omitzero"`
	Problem string    `cbor:"7,keyasint,omitempty"` // why the move failed; empty on success

	Synced  bool `cbor:"8,keyasint,omitempty"`  // the files go from node to node as a standby copy; false for nodes below RecoveryLevel
	Precopy bool `cbor:"9,keyasint,omitempty"`  // the services have not been asked to stop yet
	Drain   bool `cbor:"10,keyasint,omitempty"` // started by a drain of the source node

	// Slots is set if only these replicas move, and the copy on the source node stays in use by others.
	Slots SlotSet `cbor:"11,keyasint,omitempty" json:",omitempty"`
}

// VolumeRequest is a request to a node to send or receive a volume's files.
type VolumeRequest struct {
	Volume  VolumeID `cbor:"1,keyasint,omitempty"`
	Measure bool     `cbor:"2,keyasint,omitempty"` // only report the volume's size and the node's free space
	Take    bool     `cbor:"3,keyasint,omitempty"` // receive the volume from another node
}

// VolumeFrame is one chunk of a volume transfer between nodes.
type VolumeFrame struct {
	Data   []byte `cbor:"1,keyasint,omitempty"` // compressed
	Done   int64  `cbor:"2,keyasint,omitempty"` // progress in bytes on disk: packed by the sender, or verified by the receiver
	Digest Digest `cbor:"3,keyasint,omitempty"` // in the last frame: digest of the names, contents and attributes
	Size   int64  `cbor:"4,keyasint,omitempty"` // with Measure: bytes on disk
	Free   int64  `cbor:"5,keyasint,omitempty"` // with Measure: bytes available for volumes
}
