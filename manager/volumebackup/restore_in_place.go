package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Older builds restore in place: they set the volume's data aside and fill the volume itself. This
// file finishes or rolls back such a restore if it was in progress during an upgrade.

// stepInPlace performs the work of a restore's current phase.
func (t *term) stepInPlace(ctx context.Context, view *store.View, r swarm.Restore) error {
	switch r.Phase {
	case swarm.RestoreStopping:
		if !nodeReady(view, r.Node) {
			return t.abort(ctx, r, fmt.Errorf("node %s is unreachable", hostname(view, r.Node)))
		}
		if free, err := t.stopUsers(ctx, view, r.Volume, r.Node, restoreStopReason, false); !free || err != nil {
			return err
		}
		if err := t.Nodes.ServeBackup(ctx, r.Node, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.SetAside}); err != nil {
			return t.abort(ctx, r, err) // the node may have set the data aside despite the error
		}
		if from, err := backupNamed(view, r.Volume, r.Backup); err != nil {
			return t.abort(ctx, r, err)
		} else if from.Files {
			return t.setPhase(ctx, r, swarm.RestoreCopying, nil)
		}
		return t.setPhase(ctx, r, swarm.RestoreStarting, nil)

	case swarm.RestoreCopying:
		if _, started := t.restores.filling.LoadOrStore(r.Key(), true); !started {
			t.jobs.Go(func() { t.finishRestore(ctx, r, swarm.RestoreStarting, t.copyFiles(ctx, r)) })
		}
		return nil

	case swarm.RestoreStarting:
		now := t.Store.Now()
		task, healthy := healthyTask(view, target{service: r.Service}, now)
		if !healthy && now.Sub(r.Since) > startTimeout {
			return t.abort(ctx, r, fmt.Errorf("service %s did not become healthy within %s", r.Service, startTimeout))
		}
		if !healthy {
			return nil
		}
		if from, err := backupNamed(view, r.Volume, r.Backup); err != nil {
			return t.abort(ctx, r, err)
		} else if from.Files {
			return t.setPhase(ctx, r, swarm.RestoreDone, nil)
		}
		if err := t.setPhase(ctx, r, swarm.RestoreFilling, nil); err != nil {
			return err
		}
		r.Phase = swarm.RestoreFilling
		t.restores.filling.Store(r.Key(), true)
		t.jobs.Go(func() { t.finishRestore(ctx, r, swarm.RestoreDone, t.runRestoreCommand(ctx, r, task)) })
		return nil

	case swarm.RestoreFilling:
		if _, started := t.restores.filling.Load(r.Key()); started {
			return nil
		}
		return t.abort(ctx, r, errors.New("interrupted by a leader change; run the restore again"))

	case swarm.RestoreReturning:
		return t.rollBack(ctx, view, r)
	}
	panic(fmt.Sprintf("volumebackup: a restore in phase %d has no next step", r.Phase))
}

// rollBack ends a failed restore by putting the volume's previous data back, unless the node that
// holds it has left the cluster.
func (t *term) rollBack(ctx context.Context, view *store.View, r swarm.Restore) error {
	if _, known := view.Node(r.Node); !known {
		cause := fmt.Errorf("%s; node %s, which held the volume's previous data, has left the cluster", r.Problem, r.Node)
		r.Node = ""
		return t.setPhase(ctx, r, swarm.RestoreFailed, cause)
	}
	if r.To == r.Node || nodeReady(view, r.To) { // otherwise the copy on the unreachable target is never used again
		if free, err := t.stopUsers(ctx, view, r.Volume, r.To, restoreStopReason, false); !free || err != nil {
			return err
		}
	}
	if !nodeReady(view, r.Node) || removalPending(view, r) {
		return nil // wait for the node, which holds the previous data
	}
	if err := t.Nodes.ServeBackup(ctx, r.Node, swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: swarm.PutBack}); err != nil {
		return err
	}
	return t.setPhase(ctx, r, swarm.RestoreFailed, fmt.Errorf("%s; the volume's previous data was put back", r.Problem))
}

// removalPending reports whether the volume's original node has yet to delete its dropped copy.
func removalPending(view *store.View, r swarm.Restore) bool {
	return slices.ContainsFunc(view.DroppedVolumes(), func(v swarm.KeptVolume) bool { return v.ID == r.Volume && v.Node == r.Node })
}

// setPhase records the next phase of a restore.
func (m *Controller) setPhase(ctx context.Context, r swarm.Restore, phase swarm.RestorePhase, cause error) error {
	r.Phase = phase
	if cause != nil {
		r.Problem = cause.Error()
	}
	return m.putRestore(ctx, r)
}

// abort fails a restore, starting a rollback if the volume's previous data still exists.
func (m *Controller) abort(ctx context.Context, r swarm.Restore, cause error) error {
	if r.Node == "" {
		return m.setPhase(ctx, r, swarm.RestoreFailed, fmt.Errorf("%w; the volume's original node was lost, so it keeps the partially restored data", cause))
	}
	return m.setPhase(ctx, r, swarm.RestoreReturning, cause)
}

// finishRestore records the phase that follows a long-running step, or aborts the restore if the
// step failed.
func (t *term) finishRestore(ctx context.Context, r swarm.Restore, next swarm.RestorePhase, cause error) {
	controller.Persist(ctx, t.Log.With("volume", r.Volume), func() error {
		if cause != nil {
			return t.abort(ctx, r, cause)
		}
		return t.setPhase(ctx, r, next, nil)
	})
}

// runRestoreCommand pipes the backup to the service's restore command.
func (t *term) runRestoreCommand(ctx context.Context, r swarm.Restore, task swarm.Task) error {
	s, err := t.target(ctx, t.Store.View(), r.Volume)
	if err != nil {
		return err
	}
	return t.withBackup(ctx, r, func(ctx context.Context, backup swarm.Backup) error {
		return t.pipeBackup(ctx, backup, func(input io.ReadCloser) error {
			return t.Nodes.Command(ctx, swarm.ExecRequest{Task: task.ID, Args: s.policy.Restore}, input, io.Discard)
		})
	})
}

// copyFiles creates the volume from a file backup.
func (t *term) copyFiles(ctx context.Context, r swarm.Restore) error {
	return t.withBackup(ctx, r, func(ctx context.Context, backup swarm.Backup) error {
		return t.unpackBackup(ctx, backup, r.To, r.Volume)
	})
}

// withBackup calls use with the restore's backup, and limits the time that it takes.
func (t *term) withBackup(ctx context.Context, r swarm.Restore, use func(context.Context, swarm.Backup) error) error {
	backup, err := backupNamed(t.Store.View(), r.Volume, r.Backup)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, restoreTimeout, errRestoreTimeout)
	defer cancel()
	return use(ctx, backup)
}
