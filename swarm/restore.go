package swarm

import (
	"fmt"
	"time"
)

// RestorePhase is how far a restore is. Phases only follow one another in this order,
// but for those that are left out.
type RestorePhase int

// The phases of a restore.
const (
	RestoreStopping  RestorePhase = 10 // who uses the volume stops, then what it holds is set aside
	RestoreCopying   RestorePhase = 15 // the volume gets the backup's files, if it has such
	RestoreStarting  RestorePhase = 20 // the service starts, with an empty volume if a command fills it
	RestoreFilling   RestorePhase = 30 // the service's command reads the backup
	RestoreDone      RestorePhase = 40
	RestoreReturning RestorePhase = 50 // it failed: who uses the volume stops, then what was set aside comes back
	RestoreFailed    RestorePhase = 60
)

// String is the word of the API.
func (p RestorePhase) String() string {
	switch p {
	case RestoreStopping:
		return "stopping"
	case RestoreCopying:
		return "copying"
	case RestoreStarting:
		return "starting"
	case RestoreFilling:
		return "filling"
	case RestoreDone:
		return "done"
	case RestoreReturning:
		return "returning"
	case RestoreFailed:
		return "failed"
	}
	return fmt.Sprintf("phase %d", int(p))
}

// Ended reports whether nothing follows.
func (p RestorePhase) Ended() bool { return p == RestoreDone || p == RestoreFailed }

// Restore is a backup on its way back into its volume.
type Restore struct {
	Volume  VolumeID     `cbor:"1,keyasint,omitempty"`
	ID      string       `cbor:"2,keyasint,omitempty"` // as that of a backup
	Backup  string       `cbor:"3,keyasint,omitempty"`
	Service ServiceID    `cbor:"4,keyasint,omitempty"` // whose command reads it
	Node    NodeID       `cbor:"5,keyasint,omitempty"` // has what the volume held before; empty: nothing is left of it
	To      NodeID       `cbor:"6,keyasint,omitempty"` // where the volume is from then on
	Phase   RestorePhase `cbor:"7,keyasint,omitempty"`
	Since   time.Time    `cbor:"8,keyasint,omitzero"` // when Phase was entered
	Problem string       `cbor:"9,keyasint,omitempty"`
	By      string       `cbor:"10,keyasint,omitempty"`

	Before VolumeStamp `cbor:"160,keyasint,omitzero"` // of the volume if the restore fails
	After  VolumeStamp `cbor:"161,keyasint,omitzero"` // of the volume if it succeeds
}

// SetAsideFor is how long a node keeps what a volume held before a restore, or before it was
// given up for another one.
const SetAsideFor = 24 * time.Hour
