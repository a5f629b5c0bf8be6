package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// backupTimeout limits a backup or restore, so that a hung command does not block later ones.
const backupTimeout = 24 * time.Hour

const dumpPollInterval = 200 * time.Millisecond

// beginDue starts the backups that are due and deletes those that have expired.
func (t *term) beginDue(ctx context.Context) error {
	view, now := t.Store.View(), t.Store.Now()
	if !t.Store.Speaks(level) {
		return nil // a manager on an older build could not decode the log entries
	}
	targets, err := t.targets(ctx, view)
	if err != nil {
		return err
	}
	volumeOf := make(map[swarm.ServiceID]swarm.VolumeID, len(targets))
	for _, s := range targets {
		volumeOf[s.service] = s.volume
	}
	for _, s := range targets {
		backups := view.BackupsOf(s.volume)
		if _, running := Running(backups); running || isRestoring(view, s.volume) {
			continue
		}
		backups = excludeOtherServices(backups, s.service, volumeOf)
		if err := t.remove(ctx, view, expiredBySeries(s.policy, backups, recordsOf(view, s.volume), now)); err != nil {
			return err
		}
		task, healthy := healthyTask(view, s.service, now)
		record, _ := view.Stack(s.service.Stack())
		since := record.Rollout.Began // rollout of the revision that defines the policy
		if task.Status.Healthy.After(since) {
			since = task.Status.Healthy
		}
		if due := Due(s.policy, backups, since); due.IsZero() || due.After(now) || !healthy || placement.IsRolling(record) {
			continue
		}
		if _, err := t.begin(ctx, s, task, ""); err != nil {
			return err
		}
	}
	return t.pruneRestores(ctx, view, now)
}

// Begin starts a backup of a volume, or joins one that another caller started. The backup contains
// everything written before the call. A dump that is already running could miss recent writes, so
// Begin waits for it to end. Concurrent callers then share the next dump.
func (m *Controller) Begin(ctx context.Context, volume swarm.VolumeID, by string) (backup swarm.Backup, err error) {
	if err = m.awaitDump(ctx, volume); err == nil {
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) (err error) {
			backup, err = t.beginRequested(ctx, volume, by)
			return err
		})
	}
	if err != nil {
		return swarm.Backup{}, fmt.Errorf("back up volume %s: %w", volume.Shown(), err)
	}
	return backup, nil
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

func (t *term) beginRequested(ctx context.Context, volume swarm.VolumeID, by string) (swarm.Backup, error) {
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
	task, healthy := healthyTask(view, s.service, t.Store.Now())
	if !healthy {
		return swarm.Backup{}, fmt.Errorf("service %s, which runs the backup command, must be healthy for at least %s; see `gitswarm ps %[1]s`", s.service, minHealthyTime)
	}
	return t.begin(ctx, s, task, by)
}

// nextFreeID returns an unused ID for a backup or restore that starts now. IDs have a resolution of
// one second, so on a collision it takes the next free second.
func nextFreeID(view *store.View, volume swarm.VolumeID, now time.Time) string {
	taken := make(map[string]bool)
	for _, b := range view.BackupsOf(volume) {
		taken[b.ID] = true
	}
	for _, r := range view.Restores() {
		taken[r.ID] = taken[r.ID] || r.Volume == volume
	}
	for taken[swarm.NewBackupID(now)] {
		now = now.Add(time.Second)
	}
	return swarm.NewBackupID(now)
}

// begin records a new backup and runs it in the background.
func (t *term) begin(ctx context.Context, s target, task swarm.Task, by string) (swarm.Backup, error) {
	view, now := t.Store.View(), t.Store.Now()
	backup := swarm.Backup{
		Volume: s.volume, ID: nextFreeID(view, s.volume, now), Service: s.service, From: task.Node, Began: now, By: by,
		Node: Choose(view.Nodes(), task.Node, view.Backups()), Files: len(s.policy.Command) == 0,
	}
	volume := recordOn(view, s.volume, task.Node)
	if t.Store.Speaks(swarm.VolumeIdentityLevel) {
		backup.Stamp = volume.Stamp
	}
	if volume.Fault != "" { // a backup of the faulty copy would be mistaken for the real data
		backup.Ended, backup.Problem = now, fmt.Sprintf("the volume on %s %s", hostname(view, task.Node), volume.Fault.Describe())
		return backup, t.put(ctx, backup)
	}
	if backup.Files {
		if err := t.checkNoJobs(view, s.volume, task.Node); err != nil {
			backup.Ended, backup.Problem = now, err.Error()
			return backup, errors.Join(err, t.put(ctx, backup))
		}
	}
	if err := t.put(ctx, backup); err != nil {
		if errors.Is(err, store.ErrUncertain) { // the record may have been committed, so mark it as ended
			backup.Ended, backup.Problem = now, err.Error()
			t.running.Go(func() { t.retryUntilRecorded(ctx, backup.Volume, func() error { return t.put(ctx, backup) }) })
		}
		return backup, err
	}
	writing, cancel := context.WithCancelCause(ctx)
	t.cancels.Store(backup.Volume, cancel)
	t.running.Go(func() {
		defer cancel(nil)
		t.runBackup(ctx, writing, backup, task, s.policy)
	})
	return backup, nil
}

// runBackup writes a backup and records the result, unless this manager has lost leadership.
func (t *term) runBackup(ctx, writing context.Context, backup swarm.Backup, task swarm.Task, policy swarm.BackupPolicy) {
	err := t.write(writing, &backup, task, policy)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		backup.Problem = cmp.Or(context.Cause(writing), err).Error()
	}
	backup.Ended = t.Store.Now()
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

var errEmptyBackup = errors.New("the backup command produced no output; it must write the backup to standard output")

// write streams a backup to the node that stores it.
func (t *term) write(ctx context.Context, backup *swarm.Backup, task swarm.Task, policy swarm.BackupPolicy) error {
	if backup.Node == "" {
		return errors.New("no node is available to store the backup; see `gitswarm node ls`")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, backupTimeout, fmt.Errorf("timed out after %s", backupTimeout))
	defer cancel()

	var files swarm.Digest
	content, output := io.Pipe()
	go func() { // exits when KeepBackup closes content
		var err error
		counted := &countingWriter{to: output}
		if backup.Files {
			err = t.pack(ctx, *backup, counted, &files)
		} else {
			err = t.Nodes.Command(ctx, swarm.ExecRequest{Task: task.ID, Args: policy.Command, Whole: true}, nil, counted)
		}
		if err == nil && counted.bytes == 0 {
			err = errEmptyBackup
		}
		output.CloseWithError(err)
	}()
	var err error
	backup.Size, backup.Digest, err = t.Nodes.KeepBackup(ctx, *backup, content)
	if err == nil {
		backup.Tree = files // set before the pipe was closed
	}
	return err
}

// stopTimeout is how long the tasks that mount a volume may take to stop.
const stopTimeout = 10 * time.Minute

// pack stops the tasks that mount the volume, then writes an archive of its files.
func (t *term) pack(ctx context.Context, backup swarm.Backup, to io.Writer, files *swarm.Digest) error {
	for began := time.Now(); ; {
		free, err := t.stopUsers(ctx, t.Store.View(), backup.Volume, backup.From, "volume is being backed up")
		if free {
			break
		}
		if time.Since(began) > stopTimeout {
			return errors.Join(fmt.Errorf("the tasks that use the volume did not stop within %s", stopTimeout), err)
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
	var err error
	*files, err = t.Nodes.PackVolume(ctx, backup.From, backup.Volume, to)
	return err
}

// countingWriter counts the bytes written through it.
type countingWriter struct {
	to    io.Writer
	bytes int64
}

// Write implements io.Writer.
func (c *countingWriter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.bytes += int64(n)
	return n, err
}

// remove deletes backups from their nodes and then from the log. A backup on an unreachable node is
// skipped until the node returns.
func (m *Controller) remove(ctx context.Context, view *store.View, backups []swarm.Backup) error {
	for _, backup := range backups {
		if !m.deleteOnNode(ctx, view, backup.Node, swarm.BackupRequest{Volume: backup.Volume, ID: backup.ID, Task: swarm.RemoveBackup}) {
			continue
		}
		if _, err := m.propose(ctx, store.Command{DropBackup: &backup}); err != nil {
			return fmt.Errorf("delete backup %s of volume %s: %w", backup.ID, backup.Volume, err)
		}
	}
	return nil
}

// RemoveBackup deletes a backup.
func (m *Controller) RemoveBackup(ctx context.Context, volume swarm.VolumeID, id, by string) error {
	view := m.Store.View()
	at := slices.IndexFunc(view.BackupsOf(volume), func(b swarm.Backup) bool { return b.ID == id })
	if at < 0 {
		return fmt.Errorf("delete backup %s of volume %s: not found", id, volume.Shown())
	}
	backup := view.BackupsOf(volume)[at]
	if backup.Ended.IsZero() || isRestoring(view, volume) {
		return fmt.Errorf("delete backup %s of volume %s: in use; wait for the backup or restore to finish", id, volume.Shown())
	}
	if !m.deleteOnNode(ctx, view, backup.Node, swarm.BackupRequest{Volume: volume, ID: id, Task: swarm.RemoveBackup}) {
		return fmt.Errorf("delete backup %s of volume %s: node %s is unreachable; try again later, or remove the node", id, volume.Shown(), backup.Node)
	}
	_, err := m.propose(ctx, store.Command{By: by, DropBackup: &backup})
	return err
}

// deleteOnNode sends a delete request to a node and reports whether the data is gone. Data on a
// node that has left the cluster counts as gone.
func (m *Controller) deleteOnNode(ctx context.Context, view *store.View, id swarm.NodeID, request swarm.BackupRequest) bool {
	node, known := view.Node(id)
	if !known || node.State != swarm.NodeReady {
		return !known
	}
	if err := m.Nodes.ServeBackup(ctx, id, request); err != nil {
		m.Log.Warn("failed to delete old backup; will retry", "volume", request.Volume, "backup", request.ID, "node", id, "err", err)
		return false
	}
	return true
}
