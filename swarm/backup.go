package swarm

import "time"

// BackupPolicy is x-gitswarm.backup of a service: how its volume is backed up.
type BackupPolicy struct {
	Volume   string        `cbor:"1,keyasint,omitempty"` // of the stack
	Command  []string      `cbor:"2,keyasint,omitempty"` // runs in the service's container; its standard output is the backup. Without one the volume's files are, while the service is stopped
	Restore  []string      `cbor:"3,keyasint,omitempty"` // likewise; it reads a backup from standard input
	Schedule string        `cbor:"4,keyasint,omitempty"` // as cron has it; empty: by hand alone
	TimeZone string        `cbor:"5,keyasint,omitempty"` // of Schedule; empty means UTC
	Keep     int           `cbor:"6,keyasint,omitempty"` // good backups that are kept at most; 0 means unlimited
	KeepFor  time.Duration `cbor:"7,keyasint,omitempty"` // how old a backup may become; 0 means unlimited
}

// Backup is one copy of what a volume held. It lies on a node, as a file.
type Backup struct {
	Volume  VolumeID  `cbor:"1,keyasint,omitempty"`
	ID      string    `cbor:"2,keyasint,omitempty"` // when it began, in UTC: "20261221-031500"; one volume has no two of them
	Service ServiceID `cbor:"3,keyasint,omitempty"` // whose command wrote it, or that was stopped for it
	From    NodeID    `cbor:"4,keyasint,omitempty"` // where the service ran
	Node    NodeID    `cbor:"5,keyasint,omitempty"` // which has it
	Began   time.Time `cbor:"6,keyasint,omitzero"`
	Ended   time.Time `cbor:"7,keyasint,omitzero"` // zero: it is being written
	Size    int64     `cbor:"8,keyasint,omitempty"`
	Digest  Digest    `cbor:"9,keyasint,omitempty"`
	Problem string    `cbor:"10,keyasint,omitempty"` // why it is none
	By      string    `cbor:"11,keyasint,omitempty"` // who asked for it; empty: its schedule
	Files   bool      `cbor:"12,keyasint,omitempty"` // it has the volume's files: nobody may use the volume while it is written
	Tree    Digest    `cbor:"13,keyasint,omitempty"` // of Files: names, contents and attributes

	Stamp VolumeStamp `cbor:"160,keyasint,omitzero"` // of the volume; see Identity
}

// Good reports whether the backup is whole.
func (b Backup) Good() bool { return !b.Ended.IsZero() && b.Problem == "" }

// NewBackupID names a backup that begins now.
func NewBackupID(now time.Time) string { return now.UTC().Format("20060102-150405") }

// BackupTask is what a node is asked to do for backups.
type BackupTask string

// The tasks. None of them does harm if it is done again.
const (
	ReadBackup   BackupTask = "read"      // of a file that it keeps
	KeepBackup   BackupTask = "keep"      // it comes as frames, the last one with its digest
	RemoveBackup BackupTask = "remove"    // the file
	SetAside     BackupTask = "set aside" // what the volume holds, under ID: the volume is empty then
	PutBack      BackupTask = "put back"  // what was set aside, in place of what the volume holds
	ForgetAside  BackupTask = "forget"    // what was set aside
)

// BackupRequest asks a node for a backup that it keeps, or for its part in a restore.
type BackupRequest struct {
	Volume VolumeID   `cbor:"1,keyasint,omitempty"`
	ID     string     `cbor:"2,keyasint,omitempty"` // of the backup, or of the restore
	Task   BackupTask `cbor:"3,keyasint,omitempty"`
}
