package volumebackup

import (
	"context"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// readable reports whether a backup is complete and has a copy that can be read now.
func readable(view *store.View, backup swarm.Backup) bool {
	_, hasTarget := view.BackupTarget(backup.Offsite.Target)
	return backup.Good() && (nodeReady(view, backup.Node) || backup.Offsite.Stored() && hasTarget)
}

// readBackup writes the contents of a backup, wherever it is stored, and records a copy that turns
// out to be missing or corrupt. On error, the output may be incomplete or corrupt.
func (m *Controller) readBackup(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	m.followMove(&backup)
	if !backup.Offsite.Stored() && (!backup.Lost() || backup.Offsite.Object == "") {
		return m.readFile(ctx, backup, to)
	}
	if nodeReady(m.Store.View(), backup.Node) {
		read := &countingWriter{to: to}
		if err := m.readFile(ctx, backup, read); err == nil || read.bytes > 0 {
			return err
		}
	}
	return m.readOffsite(ctx, backup, to)
}

// ownBackups returns the backups that a target's schedule and retention policy apply to.
func ownBackups(view *store.View, s target, volumeOf map[swarm.ServiceID]swarm.VolumeID) []swarm.Backup {
	backups := excludeOtherServices(view.BackupsOf(s.volume), s.service, volumeOf)
	return slices.DeleteFunc(backups, func(b swarm.Backup) bool { return isForeign(view, b) })
}

// siblings returns the backups that hold data of the same replicas as b, including b, oldest first.
func siblings(view *store.View, b swarm.Backup) []swarm.Backup {
	records := view.CopiesOf(b.Volume)
	return volumeslots.Backups(view.BackupsOf(b.Volume), records, volumeslots.OfBackup(b, records))
}

// lostWithNode reports whether a backup's only copy was on a node that has left the cluster.
func lostWithNode(view *store.View, backup swarm.Backup) bool {
	_, known := view.Node(backup.Node)
	return backup.Good() && !known && !backup.Offsite.Stored()
}
