package control

import (
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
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
	SkipPreStart bool // see swarm.Staging
	AllowPreview bool // Volume may belong to a preview while From is another volume
}

// AsideRequest selects data of a volume that nodes have set aside.
type AsideRequest struct {
	Volume swarm.VolumeID
	Node   swarm.NodeID // optional
	ID     string       // optional: see swarm.AsideCopy

	SkipPreStart bool // for an undo; see swarm.Staging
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

// Response headers of a backup download.
const (
	BackupIDHeader     = "Gitswarm-Backup"
	BackupDigestHeader = "Gitswarm-Digest" // of the response body; absent if only its files have digests
)

// RestorePlan describes what a restore would do.
type RestorePlan struct {
	Volume string        `json:"volume"`
	Backup status.Backup `json:"backup"`
	Node   string        `json:"node" doc:"hostname of the node that the volume would be restored to"`
	Newer  []NewerCopy   `json:"newer" doc:"copies of the backup's volume that have more recent data"`
	Note   string        `json:"note,omitempty" doc:"why the newest backup was not selected"`

	Replicas string        `json:"replicas,omitempty" doc:"numbers of the replicas that would get the data, such as 2 or 1-3"`
	Next     []RestoreStep `json:"next,omitempty" doc:"further restores that the request needs; each takes a request of its own"`
	Waits    string        `json:"waits,omitempty" doc:"why the restore would wait before it stops the service"`
}

// RestoreStep is the restore of some replicas from one backup.
type RestoreStep struct {
	Replicas string        `json:"replicas"`
	Backup   status.Backup `json:"backup"`
}

// NewerCopy is a copy of a volume that has more recent data than a backup.
type NewerCopy struct {
	Kind      string     `json:"kind" enum:"volume,backup,standby,moved,unrecorded"`
	Node      string     `json:"node,omitempty" doc:"hostname; unset for a backup that is only stored off-site"`
	Backup    string     `json:"backup,omitempty" doc:"backup ID"`
	Taken     *time.Time `json:"taken,omitempty" doc:"time of its data; unset for the kinds volume and unrecorded"`
	Reachable bool       `json:"reachable"`
}
