package swarm

import "time"

// NoBackupTarget is the BackupPolicy.Target that keeps backups inside the cluster.
const NoBackupTarget = "none"

// BackupTarget is a location in S3-compatible storage that holds encrypted backups.
type BackupTarget struct {
	Name       string    `cbor:"1,keyasint,omitempty"`
	Location   Bucket    `cbor:"2,keyasint,omitzero"`
	Credential Digest    `cbor:"3,keyasint,omitempty"` // secret blob: Credential, with the access key as the user name
	Identity   Digest    `cbor:"4,keyasint,omitempty"` // secret blob: the age identity, as text; it never leaves the managers
	Recipient  string    `cbor:"5,keyasint,omitempty"` // the age public key of Identity
	Default    bool      `cbor:"6,keyasint,omitempty"` // receives the backups of policies that name no target
	Created    time.Time `cbor:"7,keyasint,omitzero"`

	StateInterval time.Duration `cbor:"8,keyasint,omitempty"` // between backups of the cluster's state; 0 means the default
	ReadOnly      bool          `cbor:"9,keyasint,omitempty"` // backups are restored from it, but never written or deleted

	PulledImages bool `cbor:"20,keyasint,omitempty" json:",omitempty"` // it also keeps the images that come from registries

	// Unlisted is set if the target was added or reconnected, or the cluster restored, since its backups were last read.
	Unlisted bool `cbor:"28,keyasint,omitempty" json:"-"`
}

// Bucket says where a backup target is and how to connect to it.
type Bucket struct {
	Endpoint  string `cbor:"1,keyasint,omitempty"` // URL; empty means Amazon S3
	Region    string `cbor:"2,keyasint,omitempty"`
	Name      string `cbor:"3,keyasint,omitempty"`
	Prefix    string `cbor:"4,keyasint,omitempty"` // without a leading or trailing slash
	Authority []byte `cbor:"5,keyasint,omitempty"` // PEM: additional trusted roots
}

// BucketAccess is a Bucket with its credentials. It is secret.
type BucketAccess struct {
	Bucket    Bucket `cbor:"1,keyasint,omitzero"`
	AccessKey string `cbor:"2,keyasint,omitempty"`
	SecretKey string `cbor:"3,keyasint,omitempty"`
}

// OffsiteCopy describes the copy of a backup on a backup target.
type OffsiteCopy struct {
	Target   string    `cbor:"1,keyasint,omitempty"` // empty if the backup is not meant to leave the cluster
	Object   string    `cbor:"2,keyasint,omitempty"` // key of the object or restic repository, below the prefix
	Snapshot string    `cbor:"3,keyasint,omitempty"` // restic snapshot ID of an incremental backup
	Size     int64     `cbor:"4,keyasint,omitempty"` // bytes stored, after compression
	Uploaded time.Time `cbor:"5,keyasint,omitzero"`  // zero until the copy is complete
	Problem  string    `cbor:"6,keyasint,omitempty"` // why the last upload failed
	Locked   time.Time `cbor:"7,keyasint,omitzero"`  // an object lock prevents deletion until then

	Corrupt bool `cbor:"20,keyasint,omitempty" json:",omitempty"` // the object exists but must not count as a copy
}

// Stored reports whether the target has a complete copy.
func (c OffsiteCopy) Stored() bool { return !c.Uploaded.IsZero() }

// OffsiteTask is an operation that a node performs on a backup target.
type OffsiteTask string

// The off-site operations. A snapshot is an incremental backup in a restic repository.
const (
	CheckTarget     OffsiteTask = "check"            // verify that the node can back up to the target; with Password, create the repository
	UploadDump      OffsiteTask = "upload dump"      // run Exec and upload its output
	UploadFiles     OffsiteTask = "upload files"     // upload an archive of an unused volume
	UploadStored    OffsiteTask = "upload stored"    // upload a backup file that the node stores
	CreateSnapshot  OffsiteTask = "create snapshot"  // of an unused volume
	RestoreSnapshot OffsiteTask = "restore snapshot" // atomically create the volume Into from a snapshot
	PackSnapshot    OffsiteTask = "pack snapshot"    // stream a snapshot as an archive, in volume frames
	PruneSnapshots  OffsiteTask = "prune snapshots"  // delete the snapshots that are not in Keep, and unreferenced data

	UploadLog  OffsiteTask = "upload log"  // upload PostgreSQL's write-ahead log until the request ends; progress goes in volume frames
	UploadBase OffsiteTask = "upload base" // upload a base backup of PostgreSQL
)

// OffsiteRequest asks a node to operate on a backup target. It is secret, and the node never stores
// it.
type OffsiteRequest struct {
	Task      OffsiteTask  `cbor:"1,keyasint,omitempty"`
	Access    BucketAccess `cbor:"2,keyasint,omitzero"`
	Recipient string       `cbor:"3,keyasint,omitempty"` // age public key
	Password  string       `cbor:"4,keyasint,omitempty"` // of the volume's restic repository
	Backup    Backup       `cbor:"5,keyasint,omitzero"`
	Exec      *ExecRequest `cbor:"6,keyasint,omitempty"`
	SizeHint  int64        `cbor:"7,keyasint,omitempty"` // expected size of the object; 0 means unknown
	Into      VolumeID     `cbor:"8,keyasint,omitempty"`
	Keep      []string     `cbor:"9,keyasint,omitempty"` // backup IDs

	Window []byte `cbor:"10,keyasint,omitempty" json:",omitempty"` // with UploadLog and UploadBase: the recovery window, as JSON
}

// OffsiteResponse is the result of an OffsiteRequest.
type OffsiteResponse struct {
	Size     int64  `cbor:"1,keyasint,omitempty"` // for Backup.Size
	Digest   Digest `cbor:"2,keyasint,omitempty"` // of a dump
	Tree     Digest `cbor:"3,keyasint,omitempty"` // of the files in an archive
	Stored   int64  `cbor:"4,keyasint,omitempty"` // bytes added to the bucket
	Snapshot string `cbor:"5,keyasint,omitempty"`
	Outage   string `cbor:"6,keyasint,omitempty"` // the request failed because of the target, not the data; the other fields are unset
	Damage   string `cbor:"7,keyasint,omitempty"` // the snapshot is incomplete or corrupt; the other fields are unset
}
