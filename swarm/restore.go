package swarm

import (
	"fmt"
	"time"
)

// RestorePhase is the progress of a volume restore. Phases only advance in numeric order, though
// some may be skipped.
type RestorePhase int

// The restore phases.
const (
	RestoreStopping  RestorePhase = 10 // stop the volume's users, then set its contents aside
	RestoreCopying   RestorePhase = 15 // file-level backup: copy the files into the volume
	RestoreStarting  RestorePhase = 20 // start the service, on an empty volume if a restore command will fill it
	RestoreFilling   RestorePhase = 30 // the service's restore command reads the backup
	RestoreDone      RestorePhase = 40
	RestoreReturning RestorePhase = 50 // undo a failed restore: stop the services that use the volume, then put its old contents back
	RestoreFailed    RestorePhase = 60
)

// String returns the phase's name in the API.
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

// Ended reports whether p is a terminal phase.
func (p RestorePhase) Ended() bool { return p == RestoreDone || p == RestoreFailed }

// Restore tracks the restoration of a volume from a backup.
type Restore struct {
	Volume  VolumeID     `cbor:"1,keyasint,omitempty"`
	ID      string       `cbor:"2,keyasint,omitempty"` // same format as Backup.ID
	Backup  string       `cbor:"3,keyasint,omitempty"`
	Service ServiceID    `cbor:"4,keyasint,omitempty"` // service whose restore command reads the backup
	Node    NodeID       `cbor:"5,keyasint,omitempty"` // node with the volume's previous contents; empty if they are lost
	To      NodeID       `cbor:"6,keyasint,omitempty"` // node that holds the volume after the restore
	Phase   RestorePhase `cbor:"7,keyasint,omitempty"`
	Since   time.Time    `cbor:"8,keyasint,omitzero"` // when Phase was entered
	Problem string       `cbor:"9,keyasint,omitempty"`
	By      string       `cbor:"10,keyasint,omitempty"`

	Before VolumeStamp `cbor:"160,keyasint,omitzero"` // the volume's stamp if the restore fails
	After  VolumeStamp `cbor:"161,keyasint,omitzero"` // the volume's stamp if the restore succeeds

	Staging Staging `cbor:"170,keyasint,omitzero"`
}

// Staging is the state of a restore into a new generation of the volume.
type Staging struct {
	Began  time.Time `cbor:"1,keyasint,omitzero"`  // zero for a restore that an older build started
	Source VolumeID  `cbor:"2,keyasint,omitempty"` // volume that the backup belongs to
	Drill  bool      `cbor:"3,keyasint,omitempty"` // the staged copy is verified and then deleted; the volume is not touched
}

// SetAsideFor is how long a node retains a volume's previous contents after the volume is restored
// or replaced.
const SetAsideFor = 24 * time.Hour
