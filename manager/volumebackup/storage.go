package volumebackup

import (
	"cmp"
	"context"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// copiesOf lists the copies of a volume.
func copiesOf(view *store.View, volume swarm.VolumeID) copies.List {
	return copies.Of(volume, view.DataState(volume))
}

// readableBackups returns the complete backups of a volume that can be read now, oldest first. If slots
// are given, it returns only those that hold data of any of them.
func readableBackups(view *store.View, volume swarm.VolumeID, slots swarm.SlotSet) (backups []swarm.Backup) {
	for _, c := range copiesOf(view, volume).OfKind(copies.Backup).OfSlots(slots).Where(copies.Copy.Readable) {
		backups = append(backups, c.Backup)
	}
	slices.SortFunc(backups, func(a, b swarm.Backup) int { return cmp.Compare(a.ID, b.ID) })
	return backups
}

// readableSiblings is siblings without the backups that cannot be read now.
func readableSiblings(view *store.View, b swarm.Backup) []swarm.Backup {
	return readableBackups(view, b.Volume, volumeslots.OfBackup(b, view.CopiesOf(b.Volume)))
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
func ownBackups(view *store.View, s target, makers backupMakers) []swarm.Backup {
	backups := excludeOtherServices(view.BackupsOf(s.volume), s.service, makers)
	return slices.DeleteFunc(backups, func(b swarm.Backup) bool { return isForeign(view, b) || b.Temporary })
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
