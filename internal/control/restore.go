package control

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// RestoreRequest asks for a volume to be restored from a backup.
type RestoreRequest struct {
	Volume swarm.VolumeID
	From   swarm.VolumeID // volume that the backup belongs to; defaults to Volume
	Backup string         // defaults to the newest readable backup
	Node   swarm.NodeID   // defaults to the volume's node, or to any suitable node if that is lost
	Slots  swarm.SlotSet  // defaults to the replicas that Backup holds, or else to those that lost their data, or else to all

	SkipVerify   bool // see swarm.Staging
	OnlyIfLost   bool // see swarm.Staging
	AllowPreview bool // Volume may belong to a preview while From is another volume
}

// AsideRequest selects data of a volume that nodes have set aside.
type AsideRequest struct {
	Volume swarm.VolumeID
	Node   swarm.NodeID // optional
	ID     string       // optional: see swarm.AsideCopy
}

// PlannedRestore is what a RestoreRequest would do.
type PlannedRestore struct {
	Restore swarm.Restore
	Backup  swarm.Backup
	Newer   []DataCopy
	Next    []PlannedStep // further restores, for the other replicas that the request concerns
	Waits   string        // why the restore cannot stop its service yet
}

// PlannedStep is the restore of some replicas from one backup.
type PlannedStep struct {
	Slots  swarm.SlotSet
	Backup swarm.Backup
}

// DataCopy is a copy of a volume's data that is more recent than the backup to be restored.
type DataCopy struct {
	Kind      CopyKind
	Node      swarm.NodeID // empty for a backup that is only stored off-site
	Backup    string       // with CopyBackup
	Taken     time.Time    // zero if the copy was in use until its node was last seen
	Reachable bool
}

// CopyKind says how a DataCopy came to be.
type CopyKind string

// The kinds of copies.
const (
	CopyVolume     CopyKind = "volume" // the volume itself
	CopyBackup     CopyKind = "backup"
	CopyStandby    CopyKind = "standby"
	CopyMoved      CopyKind = "moved"      // left behind by a move
	CopyUnrecorded CopyKind = "unrecorded" // on a node's disk, but unknown to the cluster
)
