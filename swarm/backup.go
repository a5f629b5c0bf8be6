package swarm

import "time"

// RecoveryLevel is the first data level (state format version) that supports staged restores,
// backup targets, restore drills and standby copies.
const RecoveryLevel = 16

// BackupPolicy configures the backups of a service's volume and their retention. It corresponds to
// x-gitswarm.backup in the Compose file.
type BackupPolicy struct {
	Volume   string        `cbor:"1,keyasint,omitempty"` // volume name within the stack
	Command  []string      `cbor:"2,keyasint,omitempty"` // runs in the service's container and writes the backup to stdout; if empty, the service is stopped and the volume's files are archived
	Restore  []string      `cbor:"3,keyasint,omitempty"` // runs in the service's container and reads a backup from stdin
	Schedule string        `cbor:"4,keyasint,omitempty"` // cron expression; empty means daily
	TimeZone string        `cbor:"5,keyasint,omitempty"` // time zone of Schedule; empty means UTC
	Keep     int           `cbor:"6,keyasint,omitempty"` // maximum number of successful backups to retain; 0 means unlimited
	KeepFor  time.Duration `cbor:"7,keyasint,omitempty"` // maximum age of a backup; 0 means unlimited

	Type        DatabaseType  `cbor:"8,keyasint,omitempty"`  // selects built-in commands in place of Command and Restore
	Timeout     time.Duration `cbor:"9,keyasint,omitempty"`  // limit for one backup; 0 means the default
	Periods     KeepPeriods   `cbor:"10,keyasint,omitzero"`  // backups to retain in addition to Keep and KeepFor
	Target      string        `cbor:"11,keyasint,omitempty"` // name of a BackupTarget, or NoBackupTarget; empty selects the default target
	Incremental bool          `cbor:"12,keyasint,omitempty"` // file backups go into a restic repository on the target
	Verify      DrillPolicy   `cbor:"13,keyasint,omitzero"`

	Mask *MaskPolicy `cbor:"14,keyasint,omitempty" json:",omitempty"` // nil if the data has no masking

	// Continuous is how far back PostgreSQL can be restored to any point in time; 0 selects the default.
	Continuous time.Duration `cbor:"15,keyasint,omitempty" json:",omitempty"`
	// BeforeMigrations asks for a recovery point before every migration of the stack, even one that does not use the volume.
	BeforeMigrations bool `cbor:"16,keyasint,omitempty" json:",omitempty"`
}

// BackupOptOut lists the defaults that a service has turned off for its volumes. Package backuppolicy derives
// the policy that applies from it and from BackupPolicy.
type BackupOptOut struct {
	All            bool `cbor:"1,keyasint,omitempty" json:",omitempty"` // backup: false
	Continuous     bool `cbor:"2,keyasint,omitempty" json:",omitempty"` // continuous: false
	RecoveryPoints bool `cbor:"3,keyasint,omitempty" json:",omitempty"` // before_migrations: false
}

// MaskPolicy removes what other environments must not see from a scratch copy of a backup.
type MaskPolicy struct {
	Command []string `cbor:"1,keyasint,omitempty"` // runs in the copy's container; empty means the client of BackupPolicy.Type
	File    string   `cbor:"2,keyasint,omitempty"` // path in the repository, for messages
	Input   string   `cbor:"3,keyasint,omitempty"` // the text of File, which is the command's standard input
}

// Dumps reports whether backups are the output of a command, as opposed to an archive of files.
func (p BackupPolicy) Dumps() bool { return p.Type != "" || len(p.Command) > 0 }

// DatabaseType names a database server with built-in dump and restore commands.
type DatabaseType string

// The database types.
const (
	Postgres DatabaseType = "postgres"
	MySQL    DatabaseType = "mysql"
	MariaDB  DatabaseType = "mariadb"
	Redis    DatabaseType = "redis"
	MongoDB  DatabaseType = "mongodb"
)

// KeepPeriods is the number of days, weeks and months for which the newest backup is retained.
type KeepPeriods struct {
	Daily   int `cbor:"1,keyasint,omitempty"`
	Weekly  int `cbor:"2,keyasint,omitempty"`
	Monthly int `cbor:"3,keyasint,omitempty"`
}

// Backup is a point-in-time copy of a volume, stored as a file on a node, on a backup target, or
// both.
type Backup struct {
	Volume  VolumeID  `cbor:"1,keyasint,omitempty"`
	ID      string    `cbor:"2,keyasint,omitempty"` // start time in UTC, "20261221-031500"; unique per volume
	Service ServiceID `cbor:"3,keyasint,omitempty"` // service that ran the backup command or was stopped for the backup
	From    NodeID    `cbor:"4,keyasint,omitempty"` // node that ran the service
	Node    NodeID    `cbor:"5,keyasint,omitempty"` // node that stores the file; empty if there is only an off-site copy
	Began   time.Time `cbor:"6,keyasint,omitzero"`
	Ended   time.Time `cbor:"7,keyasint,omitzero"` // zero while the backup is in progress
	Size    int64     `cbor:"8,keyasint,omitempty"`
	Digest  Digest    `cbor:"9,keyasint,omitempty"`
	Problem string    `cbor:"10,keyasint,omitempty"` // why the backup failed; empty on success
	By      string    `cbor:"11,keyasint,omitempty"` // user who requested it; empty for a scheduled backup
	Files   bool      `cbor:"12,keyasint,omitempty"` // file-level backup; see StopsServices
	Tree    Digest    `cbor:"13,keyasint,omitempty"` // with Files: digest of the names, contents and attributes

	Stamp VolumeStamp `cbor:"160,keyasint,omitzero"`                    // the volume's stamp; see Identity
	Epoch Epoch       `cbor:"161,keyasint,omitempty" json:",omitempty"` // of the cluster that made the backup

	Type    DatabaseType  `cbor:"20,keyasint,omitempty"` // set if a built-in command wrote the backup
	Failure BackupFailure `cbor:"21,keyasint,omitempty"` // the kind of Problem
	Offsite OffsiteCopy   `cbor:"22,keyasint,omitzero"`
	Drill   Drill         `cbor:"23,keyasint,omitzero"` // the latest restore drill of this backup

	// Second is a complete copy on another target. It takes the place of Offsite if that is lost or its target is removed.
	Second OffsiteCopy `cbor:"47,keyasint,omitzero" json:",omitzero"`

	// Encrypted is set if the file on Node is encrypted. Size and Digest are always those of the contents.
	Encrypted bool `cbor:"430,keyasint,omitempty" json:",omitempty"`

	Warning string `cbor:"30,keyasint,omitempty" json:",omitempty"` // what a built-in command could not cover

	Slots SlotSet `cbor:"31,keyasint,omitempty" json:",omitempty"` // the replicas whose data it holds; empty in backups by older builds

	Set string `cbor:"60,keyasint,omitempty" json:",omitempty"` // shared by the backups of a stack that were taken together
	// Temporary marks a backup that is only taken to fill another stack, and deleted soon afterwards. No
	// service is stopped for it, so its files may not fit each other.
	Temporary bool `cbor:"61,keyasint,omitempty" json:",omitempty"`

	Kind BackupKind `cbor:"410,keyasint,omitempty" json:",omitempty"`
	// Live marks an archive of a crash-consistent snapshot, which was taken while the services ran.
	Live bool `cbor:"411,keyasint,omitempty" json:",omitempty"`
}

// BackupKind records why a backup was made. Each kind has its own retention. It is empty for a backup on a schedule
// that the Compose file sets, and for all backups from before DefaultsLevel.
type BackupKind string

// The kinds of backup.
const (
	DefaultBackup BackupKind = "default"        // on the default schedule, so it gives way to other work
	ManualBackup  BackupKind = "manual"         // on request
	RecoveryPoint BackupKind = "recovery-point" // before a migration or a change of major version
)

// StopsServices reports whether the volume must not be used while the backup runs.
func (b Backup) StopsServices() bool { return b.Files && !b.Temporary && !b.Live }

// BackupFailure classifies a failed backup. It is empty for any other cause.
type BackupFailure string

// The kinds of failure.
const (
	BackupCanceled    BackupFailure = "canceled"
	BackupInterrupted BackupFailure = "interrupted" // by a leader change, or by work that a DefaultBackup gave way to
	BackupTimedOut    BackupFailure = "timeout"
	BackupNoSpace     BackupFailure = "no-space" // on Backup.Node
)

// Good reports whether the backup completed successfully.
func (b Backup) Good() bool { return !b.Ended.IsZero() && b.Problem == "" }

// NewBackupID returns the ID of a backup that starts at now.
func NewBackupID(now time.Time) string { return now.UTC().Format("20060102-150405") }

// BackupTask is a backup or restore operation that a node performs on request.
type BackupTask string

// The backup operations. All of them are idempotent.
const (
	ReadBackup   BackupTask = "read"      // stream a stored backup file
	KeepBackup   BackupTask = "keep"      // store a backup sent as frames; the last frame carries its digest
	RemoveBackup BackupTask = "remove"    // delete a backup file
	SetAside     BackupTask = "set aside" // move the volume's contents aside under ID, leaving it empty
	PutBack      BackupTask = "put back"  // replace the volume's contents with those set aside
	ForgetAside  BackupTask = "forget"    // delete the contents that were set aside

	PackInUse BackupTask = "pack in use" // stream an archive of the volume although containers mount it
	PackLive  BackupTask = "pack live"   // stream an archive of a crash-consistent snapshot of the volume
	FindFiles BackupTask = "find files"  // report a VolumeFrame.Size above 0 if the volume is not empty

	MeasureBackups BackupTask = "measure"        // report the bytes that backups may still use, as VolumeFrame.Free
	StoreManifest  BackupTask = "store manifest" // store BackupRequest.Manifest with a backup file
	ReadManifests  BackupTask = "read manifests" // stream the names and manifests of all backup files, one per line
)

// BackupRequest is a request to a node to operate on a backup file or perform a step of a restore.
type BackupRequest struct {
	Volume VolumeID   `cbor:"1,keyasint,omitempty"`
	ID     string     `cbor:"2,keyasint,omitempty"` // ID of the backup or the restore
	Task   BackupTask `cbor:"3,keyasint,omitempty"`

	Stamp    VolumeStamp `cbor:"20,keyasint,omitzero"`  // with SwitchToStaged: the new stamp of the volume
	Manifest []byte      `cbor:"21,keyasint,omitempty"` // with StoreManifest: one line that only managers interpret
	Undo     string      `cbor:"22,keyasint,omitempty"` // with SwitchToStaged: see Staging.Undo

	Directories []string `cbor:"23,keyasint,omitempty"` // with CompleteStaged: the top-level directories that are restored

	Seed string   `cbor:"24,keyasint,omitempty"` // with KeepSeed and CopySeed: the AsideCopy.ID of the seed
	From VolumeID `cbor:"25,keyasint,omitempty"` // with CopySeed: the volume that the seed belongs to
}
