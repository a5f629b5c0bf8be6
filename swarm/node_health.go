package swarm

import "time"

// NodeHealth is what a node observes of its own resources. Every change costs a Raft entry, so
// the node rounds the values and applies hysteresis. The zero value is a node without problems.
type NodeHealth struct {
	DiskFullIn time.Duration `cbor:"1,keyasint,omitempty"` // upper bound at the current rate of growth; 0 unless within a day
	LowInodes  bool          `cbor:"2,keyasint,omitempty"` // NodeDescription.LowSpace is about inodes
	LowMemory  bool          `cbor:"3,keyasint,omitempty"`

	ClockOffset time.Duration `cbor:"4,keyasint,omitempty"` // ahead of the leader's wall clock; 0 if small

	ManagerError string `cbor:"5,keyasint,omitempty"` // why its manager failed to start

	BuildThrottle BuildThrottle `cbor:"6,keyasint,omitempty"` // what has held back the running build for a while

	// Largest is set while the disk is low on space or filling up, if the node's data takes much of it.
	Largest DataSize `cbor:"7,keyasint,omitzero" json:",omitzero"`
}

// BuildThrottle names the resource that a build has to leave to a node's services.
type BuildThrottle string

// The resources for which builds are throttled.
const (
	ThrottledCPU  BuildThrottle = "cpu"
	ThrottledDisk BuildThrottle = "disk"
)

// OverlayMTU describes the largest container packets that a node exchanges with others. All sizes
// are in bytes, inside the tunnel.
type OverlayMTU struct {
	Default   int            `cbor:"1,keyasint,omitempty"` // of networks that set no MTU
	Encrypted int            `cbor:"2,keyasint,omitempty"` // of encrypted networks that set none
	Paths     map[NodeID]int `cbor:"3,keyasint,omitempty"` // probed limits below Default; at most MaxPathReports
}
