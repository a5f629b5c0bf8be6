package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Backup is the API view of a volume backup.
type Backup struct {
	Volume   string     `json:"volume"`
	ID       string     `json:"id" doc:"start time in UTC"`
	Service  string     `json:"service" doc:"service that ran the backup command or was stopped for the backup"`
	Node     string     `json:"node" doc:"node that stores the backup"`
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
}

// BackupOf returns the API view of a volume backup.
func BackupOf(s Snapshot, b swarm.Backup) Backup {
	view := Backup{
		Volume: b.Volume.Shown(), ID: b.ID, Service: string(b.Service), Node: string(b.Node), Hostname: s.Hostname(b.Node),
		Began: b.Began, Ended: optionalTime(b.Ended), Size: b.Size, Digest: string(b.Digest), By: b.By, Problem: b.Problem,
		UID: b.Stamp.UID, Generation: b.Stamp.Generation,
	}
	switch {
	case !b.Good():
	case !s.there(b.Node):
		view.Note = "its node has left the cluster"
	case s.NodeState(b.Node) == swarm.NodeDown:
		view.Note = "its node is down"
	case s.hasBackupBeforeReset(b):
		view.Note = "taken after the volume started empty; older backups have the earlier data"
	case b.Node == b.From:
		view.Note = "stored on the volume's own node because no other node was available"
	}
	return view
}

// hasBackupBeforeReset reports whether the backup's volume has an older successful backup, taken
// before the volume was recreated empty.
func (s Snapshot) hasBackupBeforeReset(b swarm.Backup) bool {
	started := b.Identity(s.Volumes).Created
	return slices.ContainsFunc(s.Backups, func(old swarm.Backup) bool { return old.Volume == b.Volume && old.Good() && old.Began.Before(started) })
}

// backupProblems reports volumes whose latest backup failed. It skips volumes that are no longer
// configured for backups.
func backupProblems(s Snapshot) []Problem {
	var found []Problem
	for i, last := range s.Backups {
		newer := i+1 < len(s.Backups) && s.Backups[i+1].Volume == last.Volume
		if last.Problem == "" || newer || !backupConfigured(s, last) {
			continue
		}
		text := fmt.Sprintf("not backed up (failed %s ago): %s", Ago(s.Now.Sub(last.Ended)), last.Problem)
		if good, ok := newestBackup(s.Backups, last.Volume); ok {
			text += fmt.Sprintf(". The newest backup is from %s ago", Ago(s.Now.Sub(good.Began)))
		} else {
			text += ". There is no backup"
		}
		found = append(found, Problem{Kind: "FAIL", Subject: last.Volume.Shown(), Text: text, Command: "gitswarm volume backups " + last.Volume.Shown()})
	}
	return found
}

// backupConfigured reports whether the service that produced a backup is still configured to back
// up the same volume.
func backupConfigured(s Snapshot, b swarm.Backup) bool {
	record, known := s.Record(b.Service.Stack())
	if !known {
		return false
	}
	stack, _ := s.ContentOf(record.Accepted)
	service, exists := stack.Service(b.Service.Name())
	return exists && service.Backup != nil && swarm.NewVolumeID(record.Name, service.Backup.Volume) == b.Volume
}

func newestBackup(backups []swarm.Backup, volume swarm.VolumeID) (swarm.Backup, bool) {
	for _, b := range slices.Backward(backups) {
		if b.Volume == volume && b.Good() {
			return b, true
		}
	}
	return swarm.Backup{}, false
}
