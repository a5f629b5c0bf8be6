package swarm

import (
	"crypto/sha256"
	"fmt"
	"time"
)

// RestorePhase is the progress of a volume restore. Phases only advance in numeric order, though
// some may be skipped.
type RestorePhase int

// The restore phases. Those up to RestoreFilling belong to in-place restores, which only older
// builds start.
const (
	RestoreStopping  RestorePhase = 10 // stop the volume's users, then set its contents aside
	RestoreCopying   RestorePhase = 15 // file-level backup: copy the files into the volume
	RestoreStarting  RestorePhase = 20 // start the service, on an empty volume if a restore command will fill it
	RestoreFilling   RestorePhase = 30 // the service's restore command reads the backup
	RestorePreparing RestorePhase = 31 // pull the image and read the backup, while the service runs
	RestoreHolding   RestorePhase = 32 // lock the volume and stop its users
	RestoreLoading   RestorePhase = 33 // the restore command reads a dump into the staged copy
	RestoreVerifying RestorePhase = 34 // start the service on the staged copy, unreachable by clients
	RestoreSwitching RestorePhase = 35 // the node exchanges the volume for the staged copy
	RestoreResuming  RestorePhase = 36 // the volume has the restored data; start its services
	RestoreDone      RestorePhase = 40
	RestoreReturning RestorePhase = 50 // undo a failed restore
	RestoreFailed    RestorePhase = 60
)

// String returns the phase's name in the API. Several phases share a name, because clients know
// only these; see Describe.
func (p RestorePhase) String() string {
	switch p {
	case RestoreStopping, RestoreHolding:
		return "stopping"
	case RestoreCopying, RestorePreparing:
		return "copying"
	case RestoreStarting, RestoreResuming:
		return "starting"
	case RestoreFilling, RestoreLoading, RestoreVerifying, RestoreSwitching:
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

// Describe returns what happens in the phase, for users.
func (p RestorePhase) Describe() string {
	switch p {
	case RestorePreparing, RestoreCopying:
		return "reading the backup"
	case RestoreStopping, RestoreHolding:
		return "stopping the services that use the volume"
	case RestoreFilling, RestoreLoading:
		return "loading the backup"
	case RestoreVerifying:
		return "verifying the restored data"
	case RestoreSwitching:
		return "switching to the restored data"
	case RestoreStarting, RestoreResuming:
		return "starting the service"
	case RestoreReturning:
		return "cleaning up after a failure"
	}
	return p.String()
}

// Ended reports whether p is a terminal phase.
func (p RestorePhase) Ended() bool { return p == RestoreDone || p == RestoreFailed }

// Restore tracks the restoration of a volume from a backup.
type Restore struct {
	Volume  VolumeID     `cbor:"1,keyasint,omitempty"`
	ID      string       `cbor:"2,keyasint,omitempty"` // same format as Backup.ID
	Backup  string       `cbor:"3,keyasint,omitempty"`
	Service ServiceID    `cbor:"4,keyasint,omitempty"` // service whose restore command reads the backup
	Node    NodeID       `cbor:"5,keyasint,omitempty"` // node with the volume's previous contents; empty if an in-place restore found them lost
	To      NodeID       `cbor:"6,keyasint,omitempty"` // node that holds the volume after the restore
	Phase   RestorePhase `cbor:"7,keyasint,omitempty"`
	Since   time.Time    `cbor:"8,keyasint,omitzero"` // when Phase was entered
	Problem string       `cbor:"9,keyasint,omitempty"`
	By      string       `cbor:"10,keyasint,omitempty"`

	Before VolumeStamp `cbor:"160,keyasint,omitzero"` // the volume's stamp if the restore fails
	After  VolumeStamp `cbor:"161,keyasint,omitzero"` // the volume's stamp if the restore succeeds

	Staging Staging `cbor:"170,keyasint,omitzero"`

	// Slots are the replicas that get the restored data. If it is empty, the restore replaces all copies.
	Slots SlotSet `cbor:"180,keyasint,omitempty" json:",omitempty"`
}

// Staging is the state of a restore into a new generation of the volume.
type Staging struct {
	Began  time.Time `cbor:"1,keyasint,omitzero"`  // zero for a restore that an older build started
	Source VolumeID  `cbor:"2,keyasint,omitempty"` // volume that the backup belongs to
	Drill  bool      `cbor:"3,keyasint,omitempty"` // the staged copy is verified and then deleted; the volume is not touched

	SkipVerify bool           `cbor:"4,keyasint,omitempty"` // do not start the service on the staged copy before the switch
	OnlyIfLost bool           `cbor:"5,keyasint,omitempty"` // fail if the volume's own data becomes available before the switch
	Failure    RestoreFailure `cbor:"6,keyasint,omitempty"` // the kind of Restore.Problem
	Output     string         `cbor:"7,keyasint,omitempty"` // last line that the verify command wrote
	Warning    string         `cbor:"8,keyasint,omitempty"` // why the service did not start after the switch, or that an undo found no files

	Undo string `cbor:"9,keyasint,omitempty" json:",omitempty"` // ID of the AsideCopy on Restore.To that takes the place of a backup

	// Copy is the ID of a copy on a node that takes the place of a backup, or "file" for an upload. If Undo
	// is the same, the files are used where they are. Otherwise they are read into a staged copy.
	Copy string `cbor:"10,keyasint,omitempty" json:",omitempty"`

	Automatic bool   `cbor:"20,keyasint,omitempty" json:",omitempty"` // with Drill: nobody asked for it, so it yields to all other work
	Image     string `cbor:"21,keyasint,omitempty" json:",omitempty"` // of the service; see DrillHistory.Image

	Set          string     `cbor:"60,keyasint,omitempty" json:",omitempty"` // shared by the restores of a stack, which switch together or not at all
	Clients      ServiceSet `cbor:"61,keyasint,omitempty" json:",omitempty"` // these stop for the switch, and get a RestoreMark
	SkipPreStart bool       `cbor:"62,keyasint,omitempty" json:",omitempty"` // see RestoreMark
	Preview      string     `cbor:"63,keyasint,omitempty" json:",omitempty"` // StackRecord.LogKey of the preview that it fills, with which the previous data goes

	Migrations ServiceSet `cbor:"520,keyasint,omitempty" json:",omitempty"` // the clients that have migrations

	Open bool `cbor:"40,keyasint,omitempty" json:",omitempty"` // with Drill: a user runs a command in the staged copy, and no result is recorded

	// Seed is the AsideCopy.ID of the seed of Restore.Backup. A drill prepares it, and a restore copies it.
	Seed string `cbor:"64,keyasint,omitempty" json:",omitempty"`

	// Window is the ID of the recovery window that takes the place of a backup. The restored data has the
	// transactions that had committed by At, according to the database's clock.
	Window string    `cbor:"70,keyasint,omitempty" json:",omitempty"`
	At     time.Time `cbor:"71,keyasint,omitzero" json:",omitzero"`

	// UpgradeFrom and UpgradeTo are PostgreSQL's major versions if the staged copy is the volume's own data,
	// dumped by one version and loaded by another.
	UpgradeFrom string `cbor:"72,keyasint,omitempty" json:",omitempty"`
	UpgradeTo   string `cbor:"73,keyasint,omitempty" json:",omitempty"`
}

// RestoreFailure classifies a failed restore. It is empty for any other cause.
type RestoreFailure string

// The kinds of failure. None of them says anything about the backup.
const (
	RestoreCanceled    RestoreFailure = "canceled"
	RestoreInterrupted RestoreFailure = "interrupted" // by a leader change or the loss of Restore.To
	RestoreNotNeeded   RestoreFailure = "not-needed"  // see Staging.OnlyIfLost

	RestoreWithSet RestoreFailure = "with-stack" // another restore of its Staging.Set has failed

	// RestoreInconclusive ends an automatic drill whose service may have failed for lack of a network.
	RestoreInconclusive RestoreFailure = "inconclusive"
)

// Staged reports whether the restore fills a staged copy, as opposed to the volume itself.
func (r Restore) Staged() bool { return !r.Staging.Began.IsZero() }

// Key identifies the restore among those of all volumes.
func (r Restore) Key() string { return string(r.Volume) + " " + r.ID }

// stagedVolumes takes the place of the stack name in the ID of a staged copy. It is not a valid
// stack name, and nodes do not report volumes whose IDs start with a dot.
const stagedVolumes = ".staged"

// StagedVolume returns the ID under which the node keeps the restore's staged copy. The cluster has
// no volume record for it.
func (r Restore) StagedVolume() VolumeID {
	sum := sha256.Sum256([]byte(r.Volume))
	return NewVolumeID(stagedVolumes, fmt.Sprintf("%s-%x", r.ID, sum[:8]))
}

// The node operations of a staged restore. BackupRequest.ID is the ID of the restore.
const (
	SwitchToStaged BackupTask = "switch"     // make the staged copy the volume, and set the previous contents aside under ID
	DiscardStaged  BackupTask = "discard"    // delete the staged copy
	CompleteStaged BackupTask = "complete"   // copy all but BackupRequest.Directories from the volume to the staged copy
	ListAside      BackupTask = "list aside" // stream the volume's AsideCopy list
	PackCopy       BackupTask = "pack copy"  // stream an archive of the copy whose ID is BackupRequest.ID

	KeepSeed BackupTask = "keep seed" // set the staged copy aside as the volume's seed BackupRequest.Seed
	CopySeed BackupTask = "copy seed" // create the staged copy from BackupRequest.Seed, or empty if there is none
)

// UploadedFiles takes the place of the digest of an archive's files if a user has uploaded the archive.
// The node then relies on the archive's checksum, and checks that it holds a volume.
const UploadedFiles Digest = "uploaded"

// SetAsideFor is how long a node retains a volume's previous contents after the volume is restored
// or replaced.
const SetAsideFor = 24 * time.Hour
