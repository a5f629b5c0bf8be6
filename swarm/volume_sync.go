package swarm

import "time"

// DefaultMaxPause is the limit for freezing containers during a sync, unless one is configured.
const DefaultMaxPause = 5 * time.Second

// SyncMode says how a sync deals with the containers that write to the volumes.
type SyncMode string

// The sync modes.
const (
	// SyncLive copies while the containers run. The result cannot be promoted, but it shortens the
	// next sync. If the destination has a usable copy, SyncConsistent is used instead, so that the
	// copy stays usable.
	SyncLive SyncMode = "live"
	// SyncConsistent freezes the containers briefly. The result is crash-consistent.
	SyncConsistent SyncMode = "consistent"
	// SyncFinal fails if a live container mounts one of the volumes.
	SyncFinal SyncMode = "final"
)

// VolumeSync asks for the standby copies of some volumes to be brought up to date. The volumes are
// captured at the same instant, and either all copies are updated or none.
type VolumeSync struct {
	Volumes  []VolumeID    `cbor:"1,keyasint,omitempty"`
	From     NodeID        `cbor:"2,keyasint,omitempty"`
	To       NodeID        `cbor:"3,keyasint,omitempty"`
	Mode     SyncMode      `cbor:"4,keyasint,omitempty"`
	MaxPause time.Duration `cbor:"5,keyasint,omitempty"` // 0 means DefaultMaxPause
}

// SyncProgress is the state of a running sync.
type SyncProgress struct {
	Done int64 `cbor:"1,keyasint,omitempty"` // bytes on disk that were compared or skipped as unchanged; never decreases
	Sent int64 `cbor:"2,keyasint,omitempty"` // bytes sent over the network
}

// SyncResult describes a completed sync.
type SyncResult struct {
	Taken    time.Time     `cbor:"1,keyasint,omitzero"`  // by the leader's clock: the copies have every write up to then; zero if they are not usable
	Size     int64         `cbor:"2,keyasint,omitempty"` // of the volumes, in bytes on disk
	Sent     int64         `cbor:"3,keyasint,omitempty"` // bytes sent over the network, in both directions
	Pause    time.Duration `cbor:"4,keyasint,omitempty"` // how long containers were frozen
	Snapshot bool          `cbor:"5,keyasint,omitempty"` // the changes were captured with reflinks
	Relayed  bool          `cbor:"6,keyasint,omitempty"` // the nodes could not connect to each other, so the data went through the managers
}

// StandbyInfo describes a standby copy on a node's disk.
type StandbyInfo struct {
	Volume   VolumeID    `cbor:"1,keyasint,omitempty"`
	From     NodeID      `cbor:"2,keyasint,omitempty"`
	Stamp    VolumeStamp `cbor:"3,keyasint,omitzero"`  // of the volume when it was copied
	Taken    time.Time   `cbor:"4,keyasint,omitzero"`  // SyncResult.Taken; zero if the copy cannot be promoted
	Size     int64       `cbor:"5,keyasint,omitempty"` // bytes on disk
	Final    bool        `cbor:"6,keyasint,omitempty"` // written by SyncFinal
	Promoted bool        `cbor:"7,keyasint,omitempty"` // the copy has become the node's volume; only this record remains
}

// SyncFailure classifies a SyncError.
type SyncFailure string

// The kinds of failure.
const (
	SyncNoSpace      SyncFailure = "no-space"
	SyncPauseTooLong SyncFailure = "pause"
	SyncNoCopy       SyncFailure = "no-copy"      // there is no usable copy to promote
	SyncDisconnected SyncFailure = "disconnected" // the connection between the nodes broke
)

// SyncError is a failure of a standby operation that callers can react to.
type SyncError struct {
	Failure SyncFailure `cbor:"1,keyasint,omitempty"`
	Node    NodeID      `cbor:"2,keyasint,omitempty"` // where it happened
	Message string      `cbor:"3,keyasint,omitempty"`
}

func (e *SyncError) Error() string { return e.Message }

// StandbyAction is an operation of a node on standby copies.
type StandbyAction string

// The actions.
const (
	StandbySend    StandbyAction = "send"
	StandbyReceive StandbyAction = "receive"
	StandbyInspect StandbyAction = "inspect"
	StandbyPromote StandbyAction = "promote"
	StandbyRemove  StandbyAction = "remove"
	StandbyRetire  StandbyAction = "retire"
)

// SyncRequest is a request to a node to act on standby copies.
type SyncRequest struct {
	Action    StandbyAction `cbor:"1,keyasint,omitempty"`
	Sync      VolumeSync    `cbor:"2,keyasint,omitzero"`  // only Volumes is set, except to send or receive
	Ticket    string        `cbor:"3,keyasint,omitempty"` // secret; authorizes one connection between the two nodes
	Now       time.Time     `cbor:"5,keyasint,omitzero"`  // the leader's clock before it sent the request
	NotBefore time.Time     `cbor:"6,keyasint,omitzero"`  // with StandbyPromote: older copies are refused
}

// SyncFrame is one message between a manager and a node that serves a SyncRequest.
type SyncFrame struct {
	Port     uint16        `cbor:"1,keyasint,omitempty"` // in a node's first frame: where it accepts the other node; 0 if it cannot listen
	Dial     []string      `cbor:"2,keyasint,omitempty"` // in the manager's first frame: host:port of the other node
	Data     []byte        `cbor:"3,keyasint,omitempty"` // relayed between the nodes
	Progress *SyncProgress `cbor:"4,keyasint,omitempty"`
	Result   *SyncResult   `cbor:"5,keyasint,omitempty"` // in a node's last frame
	Copies   []StandbyInfo `cbor:"6,keyasint,omitempty"`
	Error    *SyncError    `cbor:"7,keyasint,omitempty"`
}
