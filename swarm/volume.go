package swarm

import (
	"strings"
	"time"
)

// KeptVolume is a named volume on a node.
type KeptVolume struct {
	ID      VolumeID  `cbor:"1,keyasint,omitempty"`
	Node    NodeID    `cbor:"2,keyasint,omitempty"`
	Created time.Time `cbor:"3,keyasint,omitzero"`
	Orphan  time.Time `cbor:"4,keyasint,omitzero"` // when its stack went; it is removed VolumeKept later
	Dropped time.Time `cbor:"5,keyasint,omitzero"` // when it was given up; its record goes once the node has removed it

	Move *VolumeMove `cbor:"120,keyasint,omitempty"` // to another node: the last one, or the one that is under way

	Asked bool   `cbor:"121,keyasint,omitempty"` // an operator made it: it goes when one says so
	Mount *Mount `cbor:"122,keyasint,omitempty"` // what it is instead of files on a node: a share, or a folder of each node. Its Target is empty, as is Node
	Held  bool   `cbor:"130,keyasint,omitempty"` // nobody may use it now: its files are backed up, or exchanged by a restore
	Aside bool   `cbor:"131,keyasint,omitempty"` // of one that was given up: its data was still in use, so its node keeps that for SetAsideFor

	Stamp      VolumeStamp `cbor:"160,keyasint,omitzero"`
	StampState StampState  `cbor:"161,keyasint,omitempty"`
	Fault      VolumeFault `cbor:"162,keyasint,omitempty"` // by its node's last report; no task is placed on it meanwhile
}

// clusterVolumes stands for the stack in the ids of volumes that belong to none. No stack
// can have the name.
const clusterVolumes = "_"

// NewExternalVolumeID is the id of what a compose file calls by an external name: the
// volume of another stack, STACK/NAME, or one of the cluster.
func NewExternalVolumeID(name string) VolumeID { return NewVolumeID(clusterVolumes, name) }

// Shown is the volume's name for people: "shop/data", or "media" for one of the cluster.
func (v VolumeID) Shown() string { return strings.TrimPrefix(string(v), clusterVolumes+"/") }

const (
	// VolumeKept is how long a volume outlives its stack.
	VolumeKept = 7 * 24 * time.Hour
	// MovedKept is how long a node keeps the files of a volume that moved to another.
	MovedKept = 24 * time.Hour
)

// Moving reports whether the volume is on its way to another node: nobody uses it.
func (v KeptVolume) Moving() bool {
	return v.Move != nil && v.Move.Ended.IsZero() && v.Dropped.IsZero()
}

// Moved reports whether the volume is on another node now. What lies here is as it was
// before, and nobody uses it.
func (v KeptVolume) Moved() bool {
	return v.Move != nil && !v.Move.Ended.IsZero() && v.Move.Problem == ""
}

// Former finds, among all volumes, what stayed of this one on the node from which it moved
// to where it is.
func (v KeptVolume) Former(all []KeptVolume) (KeptVolume, bool) {
	for _, old := range all {
		if old.ID == v.ID && old.Moved() && old.Dropped.IsZero() && old.Move.To == v.Node {
			return old, true
		}
	}
	return KeptVolume{}, false
}

// VolumeMove is how far volumes are on their way to another node. Volumes that services
// mount together move together.
type VolumeMove struct {
	To      NodeID    `cbor:"1,keyasint,omitempty"`
	Began   time.Time `cbor:"2,keyasint,omitzero"`  // no other move from the same node began then
	Size    int64     `cbor:"3,keyasint,omitempty"` // bytes on disk, of all of them together
	Copied  int64     `cbor:"4,keyasint,omitempty"` // of Size
	Checked int64     `cbor:"5,keyasint,omitempty"` // of Size, once all is copied
	Ended   time.Time `cbor:"6,keyasint,omitzero"`
	Problem string    `cbor:"7,keyasint,omitempty"` // why they stayed where they were
}

// VolumeRequest asks a node for the files of a volume, or to take them.
type VolumeRequest struct {
	Volume  VolumeID `cbor:"1,keyasint,omitempty"`
	Measure bool     `cbor:"2,keyasint,omitempty"` // only to say how large it is, and how much room the node has
	Take    bool     `cbor:"3,keyasint,omitempty"` // it comes from another node
}

// VolumeFrame is one piece of a volume on its way from a node to another.
type VolumeFrame struct {
	Data   []byte `cbor:"1,keyasint,omitempty"` // compressed
	Done   int64  `cbor:"2,keyasint,omitempty"` // bytes on disk that were packed so far; from the node that takes them, checked
	Digest Digest `cbor:"3,keyasint,omitempty"` // of names, contents and attributes: the last frame
	Size   int64  `cbor:"4,keyasint,omitempty"` // of Measure: bytes on disk
	Free   int64  `cbor:"5,keyasint,omitempty"` // of Measure: bytes that volumes can still take
}
