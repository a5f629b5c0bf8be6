package volumebackup

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// CancelBackup stops a volume's running backup and returns its final record. The backup may still
// have succeeded, if it finished first.
func (m *Controller) CancelBackup(ctx context.Context, volume swarm.VolumeID, by string) (backup swarm.Backup, err error) {
	ctx, stop := m.Store.WhileLeader(ctx)
	defer stop()
	var id string
	err = m.runOnLeader(ctx, func(_ context.Context, t *term) error {
		reason := "on request"
		if by != "" {
			reason = "by " + by
		}
		current, running := t.cancelBackup(volume, reason)
		if !running {
			return errors.New("no backup is running; see `gitswarm backup ls`")
		}
		id = current.ID
		return nil
	})
	for ; err == nil; err = sleep.For(ctx, dumpPollInterval) {
		if backup, err = findBackup(m.Store.View(), volume, id); err != nil {
			break
		}
		if !backup.Ended.IsZero() {
			return backup, nil
		}
	}
	return swarm.Backup{}, fmt.Errorf("cancel backup of volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
}

// cancelBackup stops the volume's running backup, if any, and returns it. It does not wait: the
// record ends a moment later, with "canceled " and the reason as its problem.
func (t *term) cancelBackup(volume swarm.VolumeID, reason string) (swarm.Backup, bool) {
	backup, running := Running(t.Store.View().BackupsOf(volume))
	if running {
		t.interrupt(volume, backupError{swarm.BackupCanceled, errors.New("canceled " + reason)})
	}
	return backup, running
}

// cancelStranded fails the backups that read from or write to a node that is down. The stream to a
// node that lost power does not end by itself, and a file backup keeps its service stopped.
// It also ends the default backups that are in the way of other work.
func (t *term) cancelStranded(view *store.View) {
	for volume := range t.cancels.Range {
		backup, running := Running(view.BackupsOf(volume.(swarm.VolumeID)))
		if !running {
			t.cancels.Delete(volume)
			continue
		}
		if work := hinders(view, backup); work != "" {
			t.preempt(view, backup.Volume, work)
		}
		for _, id := range []swarm.NodeID{backup.From, backup.Node} {
			if node, known := view.Node(id); id != "" && (!known || node.State == swarm.NodeDown) {
				t.interrupt(backup.Volume, fmt.Errorf("node %s went down during the backup", hostname(view, id)))
			}
		}
	}
}

func (t *term) interrupt(volume swarm.VolumeID, cause error) {
	if cancel, ok := t.cancels.Load(volume); ok {
		cancel.(context.CancelCauseFunc)(cause)
	}
}
