package volumebackup

import (
	"context"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/swarm"
)

// OpenBackup returns a backup and a reader for its contents: the output of the dump command, or a
// zstd-compressed tar archive. Without an ID, it selects the backup that a restore of the first replica
// would. The reader returns an error instead of io.EOF if the backup is corrupt. The caller must close it.
func (m *Controller) OpenBackup(ctx context.Context, volume swarm.VolumeID, id string) (swarm.Backup, io.ReadCloser, error) {
	view := m.Store.View()
	backup, err := selectBackup(view, volume, id, swarm.NewSlotSet(volumeslots.Recorded(view.CopiesOf(volume)).First()))
	if err != nil {
		return backup, nil, fmt.Errorf("download a backup of volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
	}
	reader, writer := io.Pipe()
	go func() { writer.CloseWithError(m.readBackup(ctx, backup, writer)) }() // exits when reader is closed
	return backup, reader, nil
}
