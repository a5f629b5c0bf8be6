package swarm

import (
	"slices"
	"time"
)

// DefaultStateInterval is the time between backups of the cluster's state if the target sets none.
const DefaultStateInterval = time.Hour

// StateBackup records the backups of the cluster's own state to one backup target. The record of
// NoBackupTarget describes the copies of a cluster that has none.
type StateBackup struct {
	Target    string    `cbor:"1,keyasint,omitempty"`
	Taken     time.Time `cbor:"2,keyasint,omitzero"`  // of the newest successful backup
	Object    string    `cbor:"3,keyasint,omitempty"` // its key below the target's prefix
	Size      int64     `cbor:"4,keyasint,omitempty"`
	Attempted time.Time `cbor:"5,keyasint,omitzero"`
	Problem   string    `cbor:"6,keyasint,omitempty"` // why the last attempt failed; empty on success
	Covers    Digest    `cbor:"8,keyasint,omitempty"` // of the stacks, secrets, certificates and settings in that backup

	// Recovering lists the volumes that are still lost after the whole cluster was restored from
	// the target, whether or not they have a backup. It is sorted.
	Recovering []VolumeID   `cbor:"7,keyasint,omitempty"`
	Recovery   SiteRecovery `cbor:"9,keyasint,omitzero"`

	// These are set only for NoBackupTarget.
	Nodes    []NodeID  `cbor:"430,keyasint,omitempty" json:",omitempty"` // the workers that store the newest backup
	KeySaved bool      `cbor:"431,keyasint,omitempty" json:",omitempty"` // an operator has fetched the cluster's backup key
	Exported time.Time `cbor:"432,keyasint,omitzero" json:",omitzero"`   // when an operator last wrote the state to a file
}

// BackupKeySaved reports whether the key of the backups on nodes exists outside the cluster. Every
// backup of the state contains it.
func BackupKeySaved(records []StateBackup) bool {
	return slices.ContainsFunc(records, func(r StateBackup) bool {
		onTarget := r.Target != NoBackupTarget && !r.Taken.IsZero()
		return r.KeySaved || !r.Exported.IsZero() || onTarget
	})
}

// SiteRecovery records that the whole cluster was restored from a backup target.
type SiteRecovery struct {
	Began    time.Time  `cbor:"1,keyasint,omitzero"`
	State    time.Time  `cbor:"2,keyasint,omitzero"`  // when the restored state was backed up
	After    time.Time  `cbor:"3,keyasint,omitzero"`  // no volume is restored earlier, so that surviving nodes can reconnect
	Volumes  []VolumeID `cbor:"4,keyasint,omitempty"` // all that were lost; sorted
	Unlisted []string   `cbor:"5,keyasint,omitempty"` // targets whose newer backups have yet to be imported

	// Active is set while volumes, images and services are coming back. Ended is when it was last cleared.
	Active  bool        `cbor:"20,keyasint,omitempty" json:",omitempty"`
	Ended   time.Time   `cbor:"21,keyasint,omitzero" json:",omitzero"`
	Failing []ServiceID `cbor:"22,keyasint,omitempty" json:",omitempty"` // already when the state was backed up; sorted
}

// Covers reports whether the recovery was under way at a time. A task that was created then may have
// failed only because something that it depends on was not back yet.
func (r SiteRecovery) Covers(at time.Time) bool {
	return !at.Before(r.Began) && (r.Active || at.Before(r.Ended))
}
