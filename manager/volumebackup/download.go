package volumebackup

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// OpenBackup returns a backup and a reader for its contents: the output of the dump command, or a
// zstd-compressed tar archive. Without an ID, it selects the backup that a restore would, or the newest
// one if several replicas have backups. The reader returns an error instead of io.EOF if the backup is
// corrupt. The caller must close it.
func (m *Controller) OpenBackup(ctx context.Context, volume swarm.VolumeID, id string) (swarm.Backup, io.ReadCloser, error) {
	view := m.Store.View()
	backup, err := selectBackup(view, volume, cmp.Or(id, newestOfReplicas(view, volume)), "")
	if err != nil {
		return backup, nil, fmt.Errorf("download a backup of volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
	}
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(m.readBackup(ctx, backup, writer)) }() // exits when reader is closed
	return backup, reader, nil
}

// newestOfReplicas returns the ID of the newest readable backup if replicas have separate backups, or "".
// A replica that started empty gets its data from the others, so its earlier backups are merely older.
func newestOfReplicas(view *store.View, volume swarm.VolumeID) (id string) {
	records, replicas := recordsOf(view, volume), make(map[int]bool)
	for _, backup := range view.BackupsOf(volume) {
		if readable(view, backup) {
			id, replicas[volumeslots.OfBackup(backup, records).First()] = backup.ID, true
		}
	}
	if len(replicas) < 2 {
		return ""
	}
	return id
}
