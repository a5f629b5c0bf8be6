package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	dumpPollInterval = 200 * time.Millisecond
	maxRequestWait   = time.Minute // how long a requested backup waits for a service that is starting
)

// Begin starts a backup of a volume, or joins one that another caller started. The backup contains
// everything written before the call. A dump that is already running could miss recent writes, so
// Begin waits for it to end. Concurrent callers then share the next dump. Begin also waits for a
// service that is starting.
func (m *Controller) Begin(ctx context.Context, volume swarm.VolumeID, by string) (backup swarm.Backup, err error) {
	err = m.awaitDump(ctx, volume)
	for began := time.Now(); err == nil; err = sleep.For(ctx, time.Second) {
		canWait := time.Since(began) < maxRequestWait
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) (err error) {
			backup, err = t.beginRequested(ctx, volume, by, canWait)
			return err
		})
		if err == nil {
			return backup, nil
		}
		if _, transient := errors.AsType[transientError](err); !transient || !canWait {
			break
		}
	}
	return swarm.Backup{}, fmt.Errorf("back up volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
}

// awaitDump blocks until the volume's running dump, if any, has ended. It does not wait for a file
// backup. Nothing writes to the volume during a file backup, so that backup cannot miss any data.
func (m *Controller) awaitDump(ctx context.Context, volume swarm.VolumeID) error {
	earlier, running := Running(m.Store.View().BackupsOf(volume))
	if !running || earlier.Files {
		return nil
	}
	ctx, stop := m.Store.WhileLeader(ctx)
	defer stop()
	for {
		if sleep.For(ctx, dumpPollInterval) != nil {
			return context.Cause(ctx)
		}
		if current, _ := Running(m.Store.View().BackupsOf(volume)); current.ID != earlier.ID {
			return nil
		}
	}
}

func (t *term) beginRequested(ctx context.Context, volume swarm.VolumeID, by string, canWait bool) (swarm.Backup, error) {
	view := t.Store.View()
	s, err := t.target(ctx, view, volume)
	if err != nil {
		return swarm.Backup{}, err
	}
	if current, running := Running(view.BackupsOf(volume)); running {
		return current, nil
	}
	if isRestoring(view, volume) {
		return swarm.Backup{}, errors.New("the volume is being restored; see `gitswarm events`")
	}
	from, err := t.findSource(view, s, t.Store.Now(), canWait)
	if err != nil {
		return swarm.Backup{}, err
	}
	return t.begin(ctx, s, from, by)
}

// nextFreeID returns an unused ID for a backup or restore that starts now. IDs have a resolution of
// one second, so on a collision it takes the next free second. Backups are ordered by ID, so it
// also skips past the IDs of backups that were taken by a clock that was ahead.
func nextFreeID(view *store.View, volume swarm.VolumeID, now time.Time) string {
	taken := make(map[string]bool)
	for _, b := range view.BackupsOf(volume) {
		taken[b.ID] = true
		if at, err := time.Parse("20060102-150405", b.ID); err == nil && at.After(now) {
			now = at
		}
	}
	for _, r := range view.Restores() {
		taken[r.ID] = taken[r.ID] || r.Volume == volume
	}
	for taken[swarm.NewBackupID(now)] {
		now = now.Add(time.Second)
	}
	return swarm.NewBackupID(now)
}

// newBackup returns the record of a backup that starts now.
func (t *term) newBackup(view *store.View, s target, from swarm.Task, by string) swarm.Backup {
	now := t.Store.Now()
	backup := swarm.Backup{
		Volume: s.volume, ID: nextFreeID(view, s.volume, now), Service: s.service, From: from.Node, Began: now, By: by,
		Files: !s.policy.Dumps(),
	}
	if cluster, _ := view.Cluster(); t.Store.Speaks(swarm.EpochLevel) {
		backup.Epoch = cluster.Epoch
	}
	if t.Store.Speaks(swarm.VolumeIdentityLevel) {
		backup.Stamp = recordOn(view, s.volume, from.Node).Stamp
	}
	if t.Store.Speaks(swarm.RecoveryLevel) {
		backup.Type = s.policy.Type
	}
	return backup
}

// begin records a new backup and runs it in the background.
func (t *term) begin(ctx context.Context, s target, from swarm.Task, by string) (swarm.Backup, error) {
	view := t.Store.View()
	backup := t.newBackup(view, s, from, by)
	if t.Store.Speaks(swarm.RecoveryLevel) {
		backup.Offsite.Target = offsiteTarget(view, s.service, s.policy)
	}
	if backup.Offsite.Target == "" {
		backup.Node = Choose(view.Nodes(), from.Node, view.Backups())
	}
	if err := t.put(ctx, backup); err != nil {
		if errors.Is(err, store.ErrUncertain) { // the record may have been committed, so mark it as ended
			t.running.Go(func() { t.finish(ctx, backup, err) })
		}
		return backup, err
	}
	limit := timeout(s.policy, view.BackupsOf(s.volume))
	writing, cancel := context.WithCancelCause(ctx)
	t.cancels.Store(backup.Volume, cancel)
	result := backup
	t.running.Go(func() {
		defer cancel(nil)
		writing, stop := context.WithTimeoutCause(writing, limit, backupError{swarm.BackupTimedOut,
			fmt.Errorf("timed out after %s; if the backup needs longer, raise timeout: in x-gitswarm.backup", limit)})
		defer stop()
		err := t.write(writing, &result, s, from.ID)
		if err != nil && writing.Err() != nil {
			err = context.Cause(writing)
		}
		t.finish(ctx, result, err)
	})
	return backup, nil
}

// backupError is a failure of a kind that the backup's record names.
type backupError struct {
	kind swarm.BackupFailure
	error
}

// ended returns the final record of a backup. The cause is nil if it succeeded.
func (m *Controller) ended(backup swarm.Backup, cause error) swarm.Backup {
	backup.Ended = m.Store.Now()
	if cause == nil {
		return backup
	}
	backup.Problem = status.HostNames(m.Store.View().Nodes()).Replace(cause.Error())
	if failure, ok := errors.AsType[backupError](cause); ok && m.Store.Speaks(swarm.RecoveryLevel) {
		backup.Failure = failure.kind
	}
	return backup
}

// finish records the result of a backup, unless this manager has lost leadership.
func (t *term) finish(ctx context.Context, backup swarm.Backup, cause error) {
	backup = t.ended(backup, cause)
	t.storeManifest(ctx, backup)
	t.retryUntilRecorded(ctx, backup.Volume, func() error { return t.put(ctx, backup) })
}

// retryUntilRecorded calls the given function until it succeeds in storing the result of a
// long-running step. The volume stays locked until then. If ctx is done first, the next leader
// cleans up.
func (t *term) retryUntilRecorded(ctx context.Context, volume swarm.VolumeID, record func() error) {
	for ctx.Err() == nil {
		err := record()
		if err == nil || errors.Is(err, store.ErrStale) {
			return
		}
		if ctx.Err() == nil {
			t.Log.Error("failed to record backup or restore result; retrying", "volume", volume, "err", err)
		}
		_ = sleep.For(ctx, time.Second) // the loop condition checks ctx
	}
}
