package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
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
//
// If replicas have data of their own, Begin backs up one after the other. It returns when the backup of
// the last one has begun, or, after a failure, when all have been tried. It skips replicas whose data was on a
// removed node.
func (m *Controller) Begin(ctx context.Context, volume swarm.VolumeID, by string) (swarm.Backup, error) {
	return m.beginVolume(ctx, volume, backupRequest{swarm.ManualBackup, by})
}

// BeginRecoveryPoint is Begin for the backup that a rollout waits for. The reason takes the place of a user's name.
func (m *Controller) BeginRecoveryPoint(ctx context.Context, volume swarm.VolumeID, reason string) (swarm.Backup, error) {
	return m.beginVolume(ctx, volume, backupRequest{swarm.RecoveryPoint, reason})
}

// backupRequest is the reason why a backup is made outside its schedule.
type backupRequest struct {
	kind swarm.BackupKind
	by   string
}

func (m *Controller) beginVolume(ctx context.Context, volume swarm.VolumeID, asked backupRequest) (backup swarm.Backup, err error) {
	found := make(chan []target, 1)
	if err = m.awaitDump(ctx, volume); err == nil {
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			view := t.Store.View()
			s, err := t.requestedTarget(ctx, view, volume)
			found <- withoutRemoved(view, s.parts(view))
			return err
		})
	}
	if err == nil {
		backup, err = m.beginEach(ctx, <-found, asked)
	}
	if err != nil {
		return swarm.Backup{}, fmt.Errorf("back up volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
	}
	return backup, nil
}

// withoutRemoved leaves out the parts whose node has left the cluster, unless no other remains. Unlike a node
// that is down, it has no data that a later attempt could save.
func withoutRemoved(view *store.View, parts []target) []target {
	left := slices.DeleteFunc(slices.Clone(parts), func(s target) bool {
		_, member := view.Node(s.part.Node)
		return !member
	})
	if len(left) == 0 {
		return parts
	}
	return left
}

func (m *Controller) beginEach(ctx context.Context, parts []target, asked backupRequest) (backup swarm.Backup, err error) {
	if len(parts) == 1 {
		return m.beginPart(ctx, parts[0], asked, maxRequestWait)
	}
	var errs []error
	for i, s := range parts {
		wait := maxRequestWait
		if backup.Good() && backup.StopsServices() { // the previous member of a quorum group has to start again
			wait = maxPostponement
		}
		if backup, err = m.beginPart(ctx, s, asked, wait); err == nil && (i < len(parts)-1 || len(errs) > 0) {
			if backup, err = m.awaitEnd(ctx, backup); backup.Problem != "" {
				err = errors.New(backup.Problem)
			}
		}
		if err != nil {
			errs = append(errs, fmt.Errorf("%s: %w", volumeslots.Describe(s.part.Slots), err))
		}
		if ctx.Err() != nil || backup.Failure == swarm.BackupCanceled {
			break
		}
	}
	return backup, errors.Join(errs...)
}

// errOtherPart means that a backup waits for that of another replica of its volume.
var errOtherPart = errors.New("another backup of the volume is running")

func (m *Controller) beginPart(ctx context.Context, s target, asked backupRequest, maxWait time.Duration) (_ swarm.Backup, err error) {
	for began := time.Now(); err == nil; err = sleep.For(ctx, time.Second) {
		waited, begun := time.Since(began), make(chan swarm.Backup, 1)
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			backup, err := t.beginRequested(ctx, s.volume, s.part.Slots, asked, waited < maxWait)
			begun <- backup
			return err
		})
		_, transient := errors.AsType[transientError](err)
		switch {
		case err == nil:
			return <-begun, nil
		case errors.Is(err, errTurn), errors.Is(err, errOtherPart):
			began, maxWait = time.Now(), maxPostponement
		case !transient || waited >= waitLimit(err, maxWait):
			return swarm.Backup{}, err
		}
	}
	return swarm.Backup{}, err
}

// awaitEnd returns the final record of a backup.
func (m *Controller) awaitEnd(ctx context.Context, backup swarm.Backup) (_ swarm.Backup, err error) {
	for err == nil && backup.Ended.IsZero() {
		if err = sleep.For(ctx, dumpPollInterval); err == nil {
			backup, err = findBackup(m.Store.View(), backup.Volume, backup.ID)
		}
	}
	return backup, err
}

// awaitDump blocks until the volume's running dump or live backup, if any, has ended. It does not wait for a
// backup that stops the services, which cannot miss any data, nor for a default one, which gives way.
func (m *Controller) awaitDump(ctx context.Context, volume swarm.VolumeID) error {
	earlier, running := Running(m.Store.View().BackupsOf(volume))
	if !running || earlier.StopsServices() || earlier.Kind == swarm.DefaultBackup {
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

func (t *term) beginRequested(ctx context.Context, volume swarm.VolumeID, slots swarm.SlotSet, asked backupRequest, canWait bool) (swarm.Backup, error) {
	view := t.Store.View()
	s, err := t.requestedTarget(ctx, view, volume)
	if err != nil {
		return swarm.Backup{}, err
	}
	parts := s.parts(view)
	at := slices.IndexFunc(parts, func(s target) bool { return len(parts) == 1 || s.part.Slots.Overlaps(slots) })
	if at < 0 {
		return swarm.Backup{}, errNoVolume
	}
	s = parts[at]
	if current, running := Running(s.own(view, view.BackupsOf(volume))); running && !current.Temporary && current.Kind != swarm.DefaultBackup {
		return current, nil
	}
	if _, running := Running(view.BackupsOf(volume)); running {
		t.preempt(view, volume, "a backup on request")
		return swarm.Backup{}, errOtherPart
	}
	if err := checkIdle(view, volume); err != nil {
		return swarm.Backup{}, err
	}
	if s.kind = asked.kind; s.kind == swarm.RecoveryPoint {
		s = t.forRecoveryPoint(view, s, canWait)
	}
	from, err := t.findSource(ctx, view, s, t.Store.Now(), canWait)
	if err != nil {
		return swarm.Backup{}, err
	}
	return t.begin(ctx, s, from, asked.by)
}

// nextFreeID returns an unused ID for a backup or restore that starts now. IDs have a resolution of
// one second, so on a collision it takes the next free second. Backups are ordered by ID, so it
// also skips past the IDs of backups that were taken by a clock that was ahead.
func nextFreeID(view *store.View, volume swarm.VolumeID, now time.Time) string {
	taken := make(map[string]bool)
	for _, b := range view.BackupsOf(volume) {
		taken[b.ID] = true
		if at := timeOfID(b.ID); at.After(now) {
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

// timeOfID is the inverse of swarm.NewBackupID. It returns the zero time for any other text.
func timeOfID(id string) time.Time {
	at, _ := time.Parse("20060102-150405", id)
	return at
}

// newBackup returns the record of a backup that starts now.
func (t *term) newBackup(view *store.View, s target, from swarm.Task, by string) swarm.Backup {
	now := t.Store.Now()
	backup := swarm.Backup{
		Volume: s.volume, ID: nextFreeID(view, s.volume, now), Service: s.service, From: from.Node, Began: now, By: by,
		Files: !s.policy.Dumps(), Slots: s.part.Slots,
	}
	if s.set != nil {
		backup.ID, backup.Set, backup.Temporary = nextFreeID(view, s.volume, timeOfID(s.set.id)), s.set.id, s.set.temporary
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
	if t.Store.Speaks(swarm.DefaultsLevel) {
		backup.Kind, backup.Live = s.kind, s.live && backup.Files
	}
	return backup
}

// begin records a new backup and runs it in the background.
func (t *term) begin(ctx context.Context, s target, from swarm.Task, by string) (swarm.Backup, error) {
	view := t.Store.View()
	backup := t.newBackup(view, s, from, by)
	if t.Store.Speaks(swarm.RecoveryLevel) && !backup.Temporary {
		backup.Offsite.Target = offsiteTarget(view, s.service, s.policy)
	}
	if backup.Offsite.Target == "" {
		backup.Node = Choose(view.Nodes(), from.Node, view.Backups())
	}
	if err := t.put(ctx, backup); err != nil {
		if errors.Is(err, store.ErrUncertain) { // the record may have been committed, so mark it as ended
			t.jobs.Go(func() { t.finish(ctx, backup, err) })
		}
		return backup, err
	}
	limit := timeout(s.policy, s.own(view, view.BackupsOf(s.volume)))
	writing, cancel := context.WithCancelCause(ctx)
	t.cancels.Store(backup.Volume, cancel)
	result := backup
	t.jobs.Go(func() {
		defer cancel(nil)
		writing, stop := context.WithTimeoutCause(writing, limit, backupError{swarm.BackupTimedOut,
			fmt.Errorf("timed out after %s; if the backup needs longer, raise timeout: in x-gitswarm.backup", limit)})
		defer stop()
		write := t.writeOrFallBack
		if s.set != nil {
			write = t.writeMember
		}
		err := write(writing, &result, s, from.ID)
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
	controller.Persist(ctx, t.Log.With("volume", backup.Volume), func() error { return t.put(ctx, backup) })
}
