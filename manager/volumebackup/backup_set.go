package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A backup of a whole stack is a set of ordinary backups. They fit each other, because the services that
// use the archived volumes are stopped before the dumps begin, and until they have ended.

const (
	temporaryFor   = 15 * time.Minute // how long a temporary backup waits for its restore
	maxLiveArchive = 3                // attempts to archive a volume whose files may change meanwhile
)

// backupSet coordinates the backups of a set. It exists only on the leader that began them.
type backupSet struct {
	id        string
	temporary bool
	together  []target // they share the barriers
	later     []target // replicas with their own copies, and members of quorum groups, which take turns
	stops     []swarm.ServiceID

	dumped, paused, written *barrier
	failed                  context.Context // done once a backup has failed
	fail                    context.CancelCauseFunc
}

// BackUpStack backs up all volumes of a stack as one set, and returns once it is stored. The work
// continues if ctx is canceled.
func (m *Controller) BackUpStack(ctx context.Context, request control.StackBackupRequest, by string) (control.StackBackup, error) {
	plans, done := make(chan control.StackBackup, 1), make(chan error, 1)
	err := m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
		set, plan, err := t.planBackupSet(ctx, t.Store.View(), request)
		if err != nil || request.DryRun {
			plans <- plan
			return err
		}
		t.jobs.Go(func() {
			err := t.runBackupSet(ctx, set, by)
			plan.ID = set.id
			plans <- plan
			done <- err
		})
		return nil
	})
	if err == nil && !request.DryRun {
		select {
		case err = <-done:
		case <-ctx.Done():
			err = ctx.Err()
		}
	}
	if err != nil {
		return control.StackBackup{}, fmt.Errorf("back up stack %s: %w", request.Stack, err)
	}
	return <-plans, nil
}

func (t *term) planBackupSet(ctx context.Context, view *store.View, request control.StackBackupRequest) (*backupSet, control.StackBackup, error) {
	set, plan := &backupSet{temporary: request.Temporary}, control.StackBackup{Stack: string(request.Stack)}
	d, err := t.stackDataOf(ctx, view, request.Stack, "")
	if err != nil {
		return nil, plan, err
	}
	for _, volume := range d.volumes {
		name := view.VolumeName(volume).Shown()
		if kept, _ := placement.VolumesNamed(view, volume); len(kept) == 0 {
			d.skip(name, "it has no data yet")
			continue
		}
		s, err := t.requestedTarget(ctx, view, volume)
		if err != nil {
			return nil, plan, fmt.Errorf("volume %s: %w", name, err)
		}
		set.add(view, d, s)
		plan.Volumes = append(plan.Volumes, name)
	}
	if len(plan.Volumes) == 0 {
		return nil, plan, d.errNothing()
	}
	for _, id := range set.stops {
		plan.Stops = append(plan.Stops, string(id))
	}
	plan.Skipped = d.skipped
	return set, plan, nil
}

func (set *backupSet) add(view *store.View, d stackData, s target) {
	resting := d.record.IsStopped() || d.record.IsIdle()
	if resting && s.policy.Dumps() { // no server could answer, and nothing writes the files
		s = s.asFiles()
	}
	s.set, s.kind = set, swarm.ManualBackup
	if parts := s.parts(view); len(parts) > 1 || s.spec.Quorum != "" && !s.policy.Dumps() {
		set.later = append(set.later, parts...)
	} else {
		set.together = append(set.together, parts...)
	}
	if resting || set.temporary || s.policy.Dumps() {
		return
	}
	for _, service := range d.services {
		id := swarm.NewServiceID(d.record.Name, service.Name)
		runs := slices.ContainsFunc(view.Tasks(d.record.Name), func(task swarm.Task) bool { return task.Service == id && isReplica(task) })
		if runs && service.Task.MountsVolume(d.record.Name, s.volume) && !slices.Contains(set.stops, id) {
			set.stops = append(set.stops, id)
		}
	}
}

// runBackupSet takes the backups of a set, and returns once they have ended.
func (t *term) runBackupSet(ctx context.Context, set *backupSet, by string) error {
	set.failed, set.fail = context.WithCancelCause(ctx)
	defer set.fail(nil)
	set.dumped, set.paused, set.written = newBarrier(len(set.together)), newBarrier(len(set.together)), newBarrier(len(set.together))
	err := t.runMembers(ctx, set.together, by, maxRequestWait)
	for i := 0; err == nil && i < len(set.later); i++ {
		err = t.runMembers(ctx, set.later[i:i+1], by, maxPostponement) // the previous member of a quorum group has to start again
	}
	return err
}

// runMembers begins backups of a set at the same moment, once all of them can begin, and waits for their end.
func (t *term) runMembers(ctx context.Context, members []target, by string, maxWait time.Duration) error {
	if len(members) == 0 {
		return nil
	}
	set, begun := members[0].set, make(chan swarm.Backup, len(members))
	for began := time.Now(); ; {
		waited := time.Since(began)
		err := t.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			return t.beginMembers(ctx, members, by, waited < maxWait, begun)
		})
		_, transient := errors.AsType[transientError](err)
		if errors.Is(err, errTurn) || errors.Is(err, errOtherPart) {
			began = time.Now()
		} else if err == nil || !transient || waited >= waitLimit(err, maxWait) {
			if err != nil {
				set.fail(err)
			}
			break
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
	for range len(begun) {
		backup, err := t.awaitEnd(ctx, <-begun)
		if err != nil {
			return fmt.Errorf("it was interrupted; see `gitswarm backup ls`, and run the command again: %w", err)
		}
		if backup.Problem != "" {
			set.fail(fmt.Errorf("volume %s: %s", t.Store.View().VolumeName(backup.Volume).Shown(), backup.Problem))
		}
	}
	return context.Cause(set.failed)
}

func (t *term) beginMembers(ctx context.Context, members []target, by string, canWait bool, begun chan<- swarm.Backup) error {
	view, set := t.Store.View(), members[0].set
	sources := make([]swarm.Task, len(members))
	for i, s := range members {
		var err error
		if _, running := Running(view.BackupsOf(s.volume)); running {
			t.preempt(view, s.volume, "a backup on request")
			err = errOtherPart
		} else if err = checkIdle(view, s.volume); err == nil {
			sources[i], err = t.findSource(ctx, view, s, t.Store.Now(), canWait)
		}
		if err != nil {
			return fmt.Errorf("volume %s: %w", view.VolumeName(s.volume).Shown(), err)
		}
	}
	if set.id == "" {
		var volumes []swarm.VolumeID
		for _, s := range slices.Concat(set.together, set.later) {
			volumes = append(volumes, s.volume)
		}
		set.id = sharedID(view, volumes, t.Store.Now())
	}
	for i, s := range members {
		backup, err := t.begin(ctx, s, sources[i], by)
		if err != nil {
			return err
		}
		begun <- backup
	}
	return nil
}

// sharedID returns an ID that nextFreeID could return for each of the volumes.
func sharedID(view *store.View, volumes []swarm.VolumeID, now time.Time) string {
	for id := swarm.NewBackupID(now); ; {
		latest := id
		for _, volume := range volumes {
			latest = max(latest, nextFreeID(view, volume, timeOfID(id)))
		}
		if latest == id {
			return id
		}
		id = latest
	}
}

// writeMember is write for a backup of a set. If one backup fails, the others end too.
func (t *term) writeMember(ctx context.Context, backup *swarm.Backup, s target, task swarm.TaskID) error {
	set := s.set
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	defer context.AfterFunc(set.failed, func() {
		cancel(backupError{swarm.BackupCanceled, errors.New("canceled, because another volume of the stack was not backed up")})
	})()
	written := false
	write := func(ctx context.Context) error {
		err := t.writeInUse(ctx, backup, s, task)
		written = err == nil
		return err
	}
	pause := func(ctx context.Context) error {
		if !backup.Files || set.temporary {
			return nil
		}
		return t.awaitStopped(ctx, *backup)
	}
	steps := []func(context.Context) error{set.dumped.wait, pause, set.paused.wait, write, set.written.wait}
	switch {
	case !slices.ContainsFunc(set.together, func(other target) bool { return other.volume == s.volume }):
		steps = []func(context.Context) error{write}
	case !backup.Files && (set.temporary || slices.Contains(set.stops, s.service)):
		// No pause covers this dump. It comes first, so that the files which its rows refer to exist.
		steps = []func(context.Context) error{write, set.dumped.wait, set.paused.wait, set.written.wait}
	}
	for _, step := range steps {
		if err := step(ctx); err != nil {
			err = cmp.Or(context.Cause(ctx), err)
			set.fail(fmt.Errorf("volume %s: %s", t.Store.View().VolumeName(s.volume).Shown(), t.ended(*backup, err).Problem))
			if backup.Set = ""; written { // it is still a backup of its volume
				return nil
			}
			return err
		}
	}
	return nil
}

// writeInUse is write, with further attempts for an archive whose files may be modified while they are read.
func (t *term) writeInUse(ctx context.Context, backup *swarm.Backup, s target, task swarm.TaskID) error {
	err := t.write(ctx, backup, s, task)
	for attempt := 1; err != nil && ctx.Err() == nil && backup.Temporary && backup.Files && attempt < maxLiveArchive; attempt++ {
		err = t.write(ctx, backup, s, task)
	}
	return err
}

// keptForSet reports whether an expired backup has to stay, because another backup of its set does. A volume
// without a policy keeps all of its backups.
func (t *term) keptForSet(ctx context.Context, view *store.View, b swarm.Backup, makers backupMakers) bool {
	if b.Set == "" || !b.Good() {
		return false
	}
	set := slices.DeleteFunc(view.Backups(), func(other swarm.Backup) bool { return !b.SameSet(other) || !other.Good() })
	if slices.ContainsFunc(set, func(other swarm.Backup) bool { return len(makers[other.Volume]) == 0 }) {
		return true
	}
	return slices.ContainsFunc(set, func(other swarm.Backup) bool {
		s, err := t.effectiveTarget(ctx, view, other.Volume)
		isOther := func(expired swarm.Backup) bool { return expired.ID == other.ID }
		return err != nil || inUse(view, other) || irreplaceable(view, other) || !slices.ContainsFunc(t.expired(view, s, makers), isOther)
	})
}

// pruneUnretained deletes the backups that no policy covers and that are not needed: temporary ones that have been
// used or forgotten, and failures that a later backup of a volume without a policy has replaced.
func (t *term) pruneUnretained(ctx context.Context, makers backupMakers) error {
	for _, b := range t.Store.View().Backups() {
		if b.Ended.IsZero() || !b.Temporary && (b.Good() || b.Lost() || b.By == "") {
			continue
		}
		view := t.Store.View()
		used := slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return r.Staging.Source == b.Volume && r.Backup == b.ID })
		replaced := slices.ContainsFunc(view.BackupsOf(b.Volume), func(later swarm.Backup) bool { return later.ID > b.ID && !later.Ended.IsZero() })
		unneeded := b.Temporary && (used || !b.Good() || t.Store.Now().Sub(b.Ended) > temporaryFor) ||
			!b.Temporary && replaced && !slices.Contains(makers[b.Volume], b.Service)
		if !unneeded || inUse(view, b) || isForeign(view, b) {
			continue
		}
		if gone, _ := t.deleteCopies(ctx, view, b); !gone { // it is retried
			continue
		}
		if _, err := t.propose(ctx, store.Command{DropBackup: &b}); err != nil {
			return fmt.Errorf("delete backup %s of volume %s: %w", b.ID, b.Volume, err)
		}
	}
	return nil
}
