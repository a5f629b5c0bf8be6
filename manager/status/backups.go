package status

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/swarm"
)

// Backup is the API view of a volume backup.
type Backup struct {
	Volume   string     `json:"volume"`
	ID       string     `json:"id" doc:"start time in UTC"`
	Service  string     `json:"service" doc:"service that ran the backup command or was stopped for the backup"`
	Node     string     `json:"node" doc:"node that stores the backup; empty if there is only an off-site copy"`
	Hostname string     `json:"hostname,omitempty"`
	Began    time.Time  `json:"began"`
	Ended    *time.Time `json:"ended,omitempty" doc:"absent while the backup is in progress"`
	Size     int64      `json:"size" doc:"bytes"`
	Digest   string     `json:"digest,omitempty"`
	By       string     `json:"by,omitempty" doc:"user who requested the backup; absent for scheduled backups"`
	Problem  string     `json:"problem,omitempty" doc:"why the backup failed"`
	Note     string     `json:"note,omitempty" doc:"why the backup may not be usable, now or later"`

	UID        string `json:"uid,omitempty" doc:"identity of the volume's data"`
	Generation uint64 `json:"generation,omitempty" doc:"generation of the volume"`

	Type    string       `json:"type,omitempty" doc:"database type, if a built-in command wrote the backup"`
	Files   bool         `json:"files,omitempty" doc:"the backup is an archive of files, not the output of a command"`
	Failure string       `json:"failure,omitempty" enum:"canceled,interrupted,timeout,no-space,missing,corrupt" doc:"kind of problem; absent for other causes"`
	Usable  bool         `json:"usable" doc:"the backup is complete, has not failed a drill, and is off-site or on a node that is not down"`
	Where   string       `json:"where,omitempty" doc:"node and backup target that hold a complete copy, for display"`
	Offsite *OffsiteCopy `json:"offsite,omitempty" doc:"present if the backup is meant for a backup target"`
	Drill   *Drill       `json:"drill,omitempty" doc:"latest restore drill of this backup"`

	NeverRestored bool   `json:"neverRestored,omitempty" doc:"no backup of the volume has passed a drill or been restored yet"`
	Warning       string `json:"warning,omitempty" doc:"what the built-in command could not cover"`
	Replicas      string `json:"replicas,omitempty" doc:"numbers of the replicas whose data it holds, such as 2 or 1-3"`

	Kind string `json:"kind,omitempty" enum:"default,manual,recovery-point" doc:"why it was made; absent for a configured schedule and for older backups"`
	Live bool   `json:"live,omitempty" doc:"its files were copied while the services ran"`

	Set       string `json:"set,omitempty" doc:"ID of the backup of the whole stack that it belongs to"`
	Temporary bool   `json:"temporary,omitempty" doc:"it was taken to fill another stack, and is deleted soon"`

	Window *RecoveryWindow `json:"window,omitempty" doc:"present if the entry is a continuous backup; ended is then the time of its last upload"`
}

// OffsiteCopy is the API view of a backup's copy on a backup target.
type OffsiteCopy struct {
	Target   string     `json:"target"`
	Object   string     `json:"object,omitempty" doc:"key of the object or restic repository, below the target's prefix"`
	Snapshot string     `json:"snapshot,omitempty" doc:"restic snapshot ID of an incremental backup"`
	Size     int64      `json:"size,omitempty" doc:"bytes stored, after compression"`
	Uploaded *time.Time `json:"uploaded,omitempty" doc:"absent until the copy is complete"`
	Problem  string     `json:"problem,omitempty" doc:"why the last upload failed"`
	Locked   *time.Time `json:"locked,omitempty" doc:"an object lock prevents deletion until then"`
}

// Drill is the API view of a restore drill.
type Drill struct {
	Began   time.Time  `json:"began"`
	Ended   *time.Time `json:"ended,omitempty" doc:"absent while the drill is in progress"`
	Problem string     `json:"problem,omitempty" doc:"why the drill failed"`
	Output  string     `json:"output,omitempty" doc:"last line of the query's output"`
}

// BackupOf returns the API view of a volume backup.
func BackupOf(s Snapshot, b swarm.Backup) Backup {
	view := Backup{
		Volume: s.shown(b.Volume), ID: b.ID, Service: string(b.Service), Node: string(b.Node), Hostname: s.listedHostname(b.Node),
		Began: b.Began, Ended: optionalTime(b.Ended), Size: b.Size, Digest: string(b.Digest), By: b.By, Problem: b.Problem,
		UID: b.Stamp.UID, Generation: b.Stamp.Generation, Replicas: string(b.Slots), Set: b.Set, Temporary: b.Temporary,
		Type: string(b.Type), Files: b.Files, Failure: string(b.Failure), Warning: b.Warning, Kind: string(b.Kind), Live: b.Live,
	}
	// The note depends only on the backups from before the volume started empty, so the others are not listed.
	started := b.Identity(s.recordsOf(b.Volume)).Created
	related := slices.DeleteFunc(slices.Clone(s.backupsOf(b.Volume)), func(old swarm.Backup) bool { return !old.Began.Before(started) })
	list := s.copiesWith(b.Volume, append(related, b))
	if c, ok := completed(list).Where(func(c copies.Copy) bool { return c.ID == b.ID }).Newest(); ok {
		_, deployed := s.Record(b.Service.Stack())
		view.Usable, view.Where, view.Note = c.Reachable && c.Defect != copies.FailedDrill, s.where(c), s.backupNote(list, c)
		view.NeverRestored = deployed && !b.Live && s.lastRestored(b.Volume).IsZero()
	}
	if c := b.Offsite; c.Target != "" {
		view.Offsite = &OffsiteCopy{
			Target: c.Target, Object: c.Object, Snapshot: c.Snapshot, Size: c.Size,
			Uploaded: optionalTime(c.Uploaded), Problem: c.Problem, Locked: optionalTime(c.Locked),
		}
	}
	view.Drill = drillOf(b.Drill)
	return view
}

// drillOf returns the API view of a drill, or nil if none has begun.
func drillOf(d swarm.Drill) *Drill {
	if d.Began.IsZero() {
		return nil
	}
	return &Drill{Began: d.Began, Ended: optionalTime(d.Ended), Problem: d.Problem, Output: d.Output}
}

// backupNote returns why a successful backup may not be usable, now or later.
func (s Snapshot) backupNote(list copies.List, c copies.Copy) string {
	b, onlyLocal := c.Backup, !isOffsite(c)
	switch {
	case !onlyLocal && !c.Reachable:
		return "backup target " + c.Target + " was removed"
	case onlyLocal && b.Node == "":
		return cmp.Or(b.Offsite.Problem, "it has no copy left")
	case onlyLocal && s.NodeState(b.Node) == swarm.NodeDown:
		return "its node is down"
	case onlyLocal && !s.there(b.Node):
		return "its node has left the cluster"
	case b.Drill.Failed():
		return "failed a restore drill: " + b.Drill.Problem
	case b.Warning != "":
		return b.Warning
	case followsReset(list, c):
		return "taken after the volume started empty; older backups have the earlier data"
	case onlyLocal && b.Offsite.Problem != "":
		return "not uploaded to " + b.Offsite.Target + ": " + b.Offsite.Problem
	case s.besideVolume(b):
		return "stored on the same node as the volume"
	}
	return ""
}

// besideVolume reports whether a backup's only copy would be lost together with its volume.
func (s Snapshot) besideVolume(b swarm.Backup) bool {
	return !b.Offsite.Stored() && slices.ContainsFunc(s.recordsOf(b.Volume), func(v swarm.KeptVolume) bool {
		return v.Current() && v.Node == b.Node &&
			(v.Slots.Overlaps(b.Slots) || b.Slots == "" && (v.Node == b.From || v.Node == s.currentVolume(v.ID).Node))
	})
}
