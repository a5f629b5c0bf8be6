package swarm

import "time"

// StateBackup records the backups of the cluster's own state to one backup target.
type StateBackup struct {
	Target    string    `cbor:"1,keyasint,omitempty"`
	Taken     time.Time `cbor:"2,keyasint,omitzero"`  // of the newest successful backup
	Object    string    `cbor:"3,keyasint,omitempty"` // its key below the target's prefix
	Size      int64     `cbor:"4,keyasint,omitempty"`
	Attempted time.Time `cbor:"5,keyasint,omitzero"`
	Problem   string    `cbor:"6,keyasint,omitempty"` // why the last attempt failed; empty on success

	// Recovering lists the volumes that still have to be restored from the target after the whole
	// cluster was restored from it.
	Recovering []VolumeID `cbor:"7,keyasint,omitempty"`
}
