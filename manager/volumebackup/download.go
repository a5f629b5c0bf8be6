package volumebackup

import (
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// OpenBackup returns a backup and a reader for its contents: the output of the dump command, or a
// zstd-compressed tar archive. Without an ID, it selects the backup that a restore would, or the newest
// one if several replicas have backups. The reader returns an error instead of io.EOF if the backup is
// corrupt. The caller must close it.
func (m *Controller) OpenBackup(ctx context.Context, volume swarm.VolumeID, id string) (swarm.Backup, io.ReadCloser, error) {
	var backup swarm.Backup
	err := m.refreshCopies(ctx, volume)
	if err == nil || id != "" {
		backup, err = chooseDownload(m.Store.View(), volume, id)
	}
	if err != nil {
		return backup, nil, fmt.Errorf("download a backup of volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
	}
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(m.readBackup(ctx, backup, writer)) }() // exits when reader is closed
	return backup, reader, nil
}

func chooseDownload(view *store.View, volume swarm.VolumeID, id string) (swarm.Backup, error) {
	if id != "" {
		return backupNamed(view, volume, id)
	}
	list := copiesOf(view, volume).OfKind(copies.Backup)
	// A replica that started empty gets its data from the others, so its earlier backups are merely older.
	usable := list.Usable()
	if slices.ContainsFunc(usable, func(c copies.Copy) bool { return c.Slots.First() != usable[0].Slots.First() }) {
		return usable[0].Backup, nil
	}
	c, err := list.ForBackup(view.Now())
	return c.Backup, err
}
