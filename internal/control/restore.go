package control

import (
	"io"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// RestoreRequest asks for a volume to be restored from a backup, another copy or a file.
type RestoreRequest struct {
	Volume swarm.VolumeID
	From   swarm.VolumeID // volume that the backup belongs to; defaults to Volume
	Backup string         // defaults to the newest readable backup
	Node   swarm.NodeID   // defaults to the volume's node, or to any suitable node if that is lost
	Slots  swarm.SlotSet  // defaults to the replicas that Backup holds, or else to those that lost their data, or else to all

	Copy     string       // in place of Backup: the ID of a copy of any kind
	CopyNode swarm.NodeID // with Copy: the node that has it; defaults to Node, if that has one
	AnyCopy  bool         // without Backup and Copy: if the data is lost, take the newest copy of any kind
	File     io.Reader    // in place of Backup: a downloaded backup, which is read before the restore is returned

	SkipVerify   bool // see swarm.Staging
	OnlyIfLost   bool // see swarm.Staging
	SkipPreStart bool // see swarm.Staging
	AllowPreview bool // Volume may belong to a preview while From is another volume
	Mask         bool // the backup of From passes through that volume's masking; see package seeding

	Point Point // in place of Backup and Copy
}

// Point selects the data of an earlier moment. The zero value selects none.
type Point struct {
	Time time.Time

	// BeforeChange is set if Time is when a change began. It is then by the cluster's clock instead of the
	// database's, and the newest backup from before it will do if no recovery window covers it.
	BeforeChange bool
}

// PointSelector is the part of an API request that selects a Point. A daemon that does not know its fields rejects them.
type PointSelector struct {
	At     *time.Time `json:"at,omitempty" doc:"use the data of this moment, by the database's clock; needs continuous backups"`
	Before string     `json:"before,omitempty" maxLength:"255" doc:"use the data from just before this change, such as c-42, or commit"`
}

// PlannedPoint is what a PointSelector has selected.
type PlannedPoint struct {
	Time    time.Time `json:"time"`
	Change  string    `json:"change,omitempty" doc:"ID of the change that first touched a container at that time"`
	Summary string    `json:"summary,omitempty" doc:"of the change"`
	Notes   []string  `json:"notes,omitempty"`
}

// Point returns the zero Point if p is nil.
func (p *PlannedPoint) Point() Point {
	if p == nil {
		return Point{}
	}
	return Point{Time: p.Time, BeforeChange: p.Change != ""}
}

// Selector returns the selector that selects the same point again, whatever is deployed meanwhile.
func (p *PlannedPoint) Selector() PointSelector {
	if p.Change != "" {
		return PointSelector{Before: p.Change}
	}
	return PointSelector{At: &p.Time}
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
	Backup  swarm.Backup // zero unless Copy is a backup
	Copy    copies.Copy
	Newer   copies.List
	Next    []PlannedStep // further restores, for the other replicas that the request concerns
	Waits   string        // why the restore cannot stop its service yet

	Masked   bool
	Replaces swarm.NodeID // has intact data that the restore sets aside
	Failover bool         // Copy is the standby copy of a volume on a lost node, and a failover does the work
}

// PlannedStep is the restore of some replicas from one copy.
type PlannedStep struct {
	Slots    swarm.SlotSet
	Backup   swarm.Backup
	Copy     copies.Copy
	Replaces swarm.NodeID
}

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

	Copy     *PlannedCopy `json:"copy,omitempty" doc:"set if a copy on a node or a recovery window is restored; backup is then empty"`
	Replaces string       `json:"replaces,omitempty" doc:"hostname of the node whose intact data would be set aside"`

	Masked bool `json:"masked,omitempty" doc:"the backup passes through its volume's mask"`

	Point *PlannedPoint `json:"point,omitempty" doc:"present if the request has at or before, or a recovery window is restored"`

	Warnings    []string    `json:"warnings,omitempty" doc:"other effects of the restore, such as a backup that it cancels"`
	Description []Statement `json:"description,omitempty" doc:"the whole plan in words, as the CLI and the web UI show it"`
}

// PlannedCopy is a copy on a node, or a recovery window, that a restore takes in place of a backup.
type PlannedCopy struct {
	Volume   string    `json:"volume"`
	ID       string    `json:"id"`
	Kind     string    `json:"kind" enum:"found,standby,moved,aside,window"`
	Node     string    `json:"node" doc:"ID of the node that has it"`
	Hostname string    `json:"hostname" doc:"for a window, its backup target, for display"`
	Taken    time.Time `json:"taken" doc:"time of its data"`
	Size     int64     `json:"size,omitempty"`
	Defect   string    `json:"defect,omitempty" doc:"why it would not be taken by default"`

	Window *status.RecoveryWindow `json:"window,omitempty"`

	FailoverFrom string `json:"failover_from,omitempty" doc:"ID of the volume's lost node, if a failover should bring up the standby copy"`
}

// RestoreStep is the restore of some replicas from one copy.
type RestoreStep struct {
	Replicas string        `json:"replicas"`
	Backup   status.Backup `json:"backup"`
	Copy     *PlannedCopy  `json:"copy,omitempty"`
	Replaces string        `json:"replaces,omitempty"`
}

// NewerCopy is a copy of a volume that has more recent data than the one to be restored.
type NewerCopy struct {
	Kind      string     `json:"kind" enum:"volume,backup,standby,moved,unrecorded,aside,window" doc:"aside and window only if the request has copy or any_copy"`
	ID        string     `json:"id,omitempty" doc:"selects the copy in a request"`
	Node      string     `json:"node,omitempty" doc:"hostname; unset for a backup that is only stored off-site"`
	Backup    string     `json:"backup,omitempty" doc:"backup ID"`
	Taken     *time.Time `json:"taken,omitempty" doc:"time of its data; unset for the kinds volume and unrecorded"`
	Reachable bool       `json:"reachable"`
}
