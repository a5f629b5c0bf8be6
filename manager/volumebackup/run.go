package volumebackup

import (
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

// longest is how long a command may take. One that hangs must not keep later ones away.
const longest = 24 * time.Hour

const dumpPollInterval = 200 * time.Millisecond

// beginDue begins what is due, and removes what is no longer kept.
func (t *term) beginDue(ctx context.Context) error {
	view, now := t.Store.View(), t.Store.Now()
	if !t.Store.Speaks(level) {
		return nil // a manager of an older build could not read the log any more
	}
	wanted, err := t.subjects(ctx, view)
	if err != nil {
		return err
	}
	of := make(map[swarm.ServiceID]swarm.VolumeID, len(wanted))
	for _, s := range wanted {
		of[s.service] = s.volume
	}
	for _, s := range wanted {
		backups := view.BackupsOf(s.volume)
		if _, writes := Running(backups); writes || underway(view, s.volume) {
			continue
		}
		backups = withoutOthers(backups, s.service, of)
		if err := t.remove(ctx, view, expiredBySeries(s.policy, backups, recordsOf(view, s.volume), now)); err != nil {
			return err
		}
		task, runs := taskOf(view, s.service, now)
		record, _ := view.Stack(s.service.Stack())
		since := record.Rollout.Began // of the commit that says how
		if task.Status.Healthy.After(since) {
			since = task.Status.Healthy
		}
		if due := Due(s.policy, backups, since); due.IsZero() || due.After(now) || !runs || placement.IsRolling(record) {
			continue
		}
		if _, err := t.begin(ctx, s, task, ""); err != nil {
			return err
		}
	}
	return t.forgetRestores(ctx, view, now)
}

// Begin returns a running backup of a volume that will hold everything written before the call.
// It waits for a dump that began earlier. Callers that wait together share the next one.
func (m *Maker) Begin(ctx context.Context, volume swarm.VolumeID, by string) (backup swarm.Backup, err error) {
	if err = m.awaitDump(ctx, volume); err == nil {
		err = m.ask(ctx, func(ctx context.Context, t *term) (err error) {
			backup, err = t.beginAsked(ctx, volume, by)
			return err
		})
	}
	if err != nil {
		return swarm.Backup{}, fmt.Errorf("back up volume %s: %w", volume.Shown(), err)
	}
	return backup, nil
}

// awaitDump returns once the volume's running dump, if any, has ended. A backup of the files needs
// no wait: nothing writes to the volume between its copy and its end.
func (m *Maker) awaitDump(ctx context.Context, volume swarm.VolumeID) error {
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

func (t *term) beginAsked(ctx context.Context, volume swarm.VolumeID, by string) (swarm.Backup, error) {
	view := t.Store.View()
	s, err := t.subject(ctx, view, volume)
	if err != nil {
		return swarm.Backup{}, err
	}
	if now, writes := Running(view.BackupsOf(volume)); writes {
		return now, nil
	}
	if underway(view, volume) {
		return swarm.Backup{}, errors.New("it is being restored; see `gitswarm events`")
	}
	task, runs := taskOf(view, s.service, t.Store.Now())
	if !runs {
		return swarm.Backup{}, fmt.Errorf("service %s, in which its command runs, has not been healthy for %s; see `gitswarm ps %[1]s`", s.service, settled)
	}
	return t.begin(ctx, s, task, by)
}

// freeID names a backup or restore that begins now. A second may have several: they get
// the names of the next ones.
func freeID(view *store.View, volume swarm.VolumeID, now time.Time) string {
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

// begin records a backup and has it written.
func (t *term) begin(ctx context.Context, s subject, task swarm.Task, by string) (swarm.Backup, error) {
	view, now := t.Store.View(), t.Store.Now()
	backup := swarm.Backup{
		Volume: s.volume, ID: freeID(view, s.volume, now), Service: s.service, From: task.Node, Began: now, By: by,
		Node: Choose(view.Nodes(), task.Node, view.Backups()), Files: len(s.policy.Command) == 0,
	}
	volume := recordOn(view, s.volume, task.Node)
	if t.Store.Speaks(swarm.VolumeIdentityLevel) {
		backup.Stamp = volume.Stamp
	}
	if volume.Fault != "" { // it would pass for a backup of the data
		backup.Ended, backup.Problem = now, fmt.Sprintf("the volume on %s %s", hostname(view, task.Node), volume.Fault.Describe())
		return backup, t.put(ctx, backup)
	}
	if backup.Files {
		if err := t.inUse(view, s.volume, task.Node); err != nil {
			backup.Ended, backup.Problem = now, err.Error()
			return backup, errors.Join(err, t.put(ctx, backup))
		}
	}
	if err := t.put(ctx, backup); err != nil {
		if errors.Is(err, store.ErrUncertain) { // if it is in the log, it has to end there
			backup.Ended, backup.Problem = now, err.Error()
			t.running.Go(func() { t.insist(ctx, backup.Volume, func() error { return t.put(ctx, backup) }) })
		}
		return backup, err
	}
	t.running.Go(func() { t.finish(ctx, backup, task, s.policy) })
	return backup, nil
}

// finish writes a backup and records how that ended, unless this manager leads no more.
func (t *term) finish(ctx context.Context, backup swarm.Backup, task swarm.Task, policy swarm.BackupPolicy) {
	err := t.write(ctx, &backup, task, policy)
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		backup.Problem = err.Error()
	}
	backup.Ended = t.Store.Now()
	t.insist(ctx, backup.Volume, func() error { return t.put(ctx, backup) })
}

// insist records the end of a long step, however often that fails: nobody can use the volume
// before. Once ctx has ended, whoever leads next sees to it.
func (t *term) insist(ctx context.Context, volume swarm.VolumeID, record func() error) {
	for ctx.Err() == nil {
		err := record()
		if err == nil || errors.Is(err, store.ErrStale) {
			return
		}
		if ctx.Err() == nil {
			t.Log.Error("end of a backup or restore was not recorded; trying again", "volume", volume, "err", err)
		}
		_ = sleep.For(ctx, time.Second) // the loop looks whether ctx has ended
	}
}

var errNothing = errors.New("its command wrote nothing; the backup is what it writes to standard output")

// write has a backup written to the node that keeps it.
func (t *term) write(ctx context.Context, backup *swarm.Backup, task swarm.Task, policy swarm.BackupPolicy) error {
	if backup.Node == "" {
		return errors.New("no node can keep it: see `gitswarm node ls`")
	}
	ctx, cancel := context.WithTimeoutCause(ctx, longest, fmt.Errorf("it took longer than %s", longest))
	defer cancel()

	var files swarm.Digest
	content, output := io.Pipe()
	go func() { // ends with content, which KeepBackup closes
		var err error
		wrote := &counter{to: output}
		if backup.Files {
			err = t.pack(ctx, *backup, wrote, &files)
		} else {
			err = t.Nodes.Command(ctx, swarm.ExecRequest{Task: task.ID, Args: policy.Command, Whole: true}, nil, wrote)
		}
		if err == nil && wrote.bytes == 0 {
			err = errNothing
		}
		output.CloseWithError(err)
	}()
	var err error
	backup.Size, backup.Digest, err = t.Nodes.KeepBackup(ctx, *backup, content)
	if err == nil {
		backup.Tree = files // written before content ended
	}
	return err
}

// stopWithin is how long what uses a volume may take to end.
const stopWithin = 10 * time.Minute

// pack writes the files of a volume once nobody uses it.
func (t *term) pack(ctx context.Context, backup swarm.Backup, to io.Writer, files *swarm.Digest) error {
	for began := time.Now(); ; {
		free, err := t.stopUsers(ctx, t.Store.View(), backup.Volume, backup.From, "volume is backed up")
		if free {
			break
		}
		if time.Since(began) > stopWithin {
			return errors.Join(fmt.Errorf("what uses the volume did not end within %s", stopWithin), err)
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
	var err error
	*files, err = t.Nodes.PackVolume(ctx, backup.From, backup.Volume, to)
	return err
}

// counter counts what is written.
type counter struct {
	to    io.Writer
	bytes int64
}

// Write implements io.Writer.
func (c *counter) Write(p []byte) (int, error) {
	n, err := c.to.Write(p)
	c.bytes += int64(n)
	return n, err
}

// remove removes backups from their nodes, and then from the log. What lies on a node that
// does not answer is removed once it does.
func (m *Maker) remove(ctx context.Context, view *store.View, backups []swarm.Backup) error {
	for _, backup := range backups {
		if !m.served(ctx, view, backup.Node, swarm.BackupRequest{Volume: backup.Volume, ID: backup.ID, Task: swarm.RemoveBackup}) {
			continue
		}
		if _, err := m.propose(ctx, store.Command{DropBackup: &backup}); err != nil {
			return fmt.Errorf("forget backup %s of volume %s: %w", backup.ID, backup.Volume, err)
		}
	}
	return nil
}

// RemoveBackup deletes a backup.
func (m *Maker) RemoveBackup(ctx context.Context, volume swarm.VolumeID, id, by string) error {
	view := m.Store.View()
	at := slices.IndexFunc(view.BackupsOf(volume), func(b swarm.Backup) bool { return b.ID == id })
	if at < 0 {
		return fmt.Errorf("delete backup %s of volume %s: there is none", id, volume.Shown())
	}
	backup := view.BackupsOf(volume)[at]
	if backup.Ended.IsZero() || underway(view, volume) {
		return fmt.Errorf("delete backup %s of volume %s: it is in use; wait until the backup or restore has ended", id, volume.Shown())
	}
	if !m.served(ctx, view, backup.Node, swarm.BackupRequest{Volume: volume, ID: id, Task: swarm.RemoveBackup}) {
		return fmt.Errorf("delete backup %s of volume %s: node %s does not answer; try again later, or remove the node", id, volume.Shown(), backup.Node)
	}
	_, err := m.propose(ctx, store.Command{By: by, DropBackup: &backup})
	return err
}

// served has a node remove something, and reports whether it is gone. With a node that has
// left the cluster it is.
func (m *Maker) served(ctx context.Context, view *store.View, id swarm.NodeID, request swarm.BackupRequest) bool {
	node, known := view.Node(id)
	if !known || node.State != swarm.NodeReady {
		return !known
	}
	if err := m.Nodes.ServeBackup(ctx, id, request); err != nil {
		m.Log.Warn("old backup was not removed; it is tried again", "volume", request.Volume, "backup", request.ID, "node", id, "err", err)
		return false
	}
	return true
}
