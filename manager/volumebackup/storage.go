package volumebackup

import (
	"context"
	"io"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// readable reports whether a backup is complete and has a copy that can be read now.
func readable(view *store.View, backup swarm.Backup) bool {
	_, hasTarget := view.BackupTarget(backup.Offsite.Target)
	return backup.Good() && (nodeReady(view, backup.Node) || backup.Offsite.Stored() && hasTarget)
}

// readBackup writes the contents of a backup, wherever it is stored. On error, the output may be
// incomplete or corrupt.
func (m *Controller) readBackup(ctx context.Context, backup swarm.Backup, to io.Writer) error {
	return m.Nodes.ReadBackup(ctx, backup, to)
}
