package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A restore drill is a staged restore whose copy is deleted instead of replacing the volume. This
// file decides when drills run. Only one runs in the cluster at a time, because each needs as much
// memory and disk space as the service that it copies.

const (
	// failedDrillDelay is how long after a failed drill a newer backup is tested, regardless of the
	// drill interval.
	failedDrillDelay = time.Hour

	// A drill for a new image waits drillRestFactor times as long as the last drill exceeded quickDrill.
	quickDrill      = 2 * time.Minute
	drillRestFactor = 10
)

// Verify starts a restore drill of a backup, by default the newest one that can be read.
func (m *Controller) Verify(ctx context.Context, volume swarm.VolumeID, backup, by string) (drill swarm.Restore, err error) {
	if err = m.refreshCopies(ctx, volume); err == nil || backup != "" {
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) (err error) {
			drill, err = t.beginRequestedDrill(ctx, volume, backup, by)
			return err
		})
	}
	if err != nil {
		return swarm.Restore{}, fmt.Errorf("verify a backup of volume %s: %w", m.Store.View().VolumeName(volume).Shown(), err)
	}
	return drill, nil
}

func (t *term) beginRequestedDrill(ctx context.Context, volume swarm.VolumeID, id, by string) (swarm.Restore, error) {
	if !t.Store.Speaks(swarm.RecoveryLevel) {
		return swarm.Restore{}, errors.New("a manager runs an older build that does not support restore drills; run `gitswarm cluster upgrade`")
	}
	view := t.Store.View()
	s, err := t.requestedTarget(ctx, view, volume)
	if err != nil {
		return swarm.Restore{}, err
	}
	backups := readableBackups(view, volume, "")
	if id != "" {
		for _, window := range copiesOf(view, volume).OfKind(copies.Window).Where(copies.Copy.Readable) {
			backups = append(backups, asBackup(window))
		}
		backups = slices.DeleteFunc(backups, func(b swarm.Backup) bool { return b.ID != id })
	}
	switch {
	case len(backups) == 0 && id != "":
		return swarm.Restore{}, fmt.Errorf("backup %s does not exist, is incomplete, or is on a node that is down; see `gitswarm backup ls %s`", id, view.VolumeName(volume).Shown())
	case len(backups) == 0:
		return swarm.Restore{}, fmt.Errorf("it has no complete backup that can be read; run `gitswarm volume backup %s`", view.VolumeName(volume).Shown())
	}
	backup := backups[len(backups)-1]
	if running, ok := runningDrill(view); ok {
		if running.Volume == volume && cmp.Or(running.Backup, running.Staging.Window) == backup.ID {
			return running, nil
		}
		return swarm.Restore{}, fmt.Errorf("a drill of volume %s is in progress, and only one runs at a time; try again when `gitswarm events` shows its result", running.Volume.Shown())
	}
	return t.beginDrill(ctx, s, backup, by)
}

// reconcileDrills starts the scheduled or automatic drill that has been due longest.
func (t *term) reconcileDrills(ctx context.Context, targets []target) error {
	view, now := t.Store.View(), t.Store.Now()
	busy := slices.ContainsFunc(view.Restores(), func(r swarm.Restore) bool { return r.Phase < swarm.RestoreDone && !r.Staging.Open })
	if busy || t.jobs.Busy(automaticDrillKey) || !t.Store.Speaks(swarm.RecoveryLevel) {
		return nil // a drill must not slow down a real restore either
	}
	var next target
	var backup swarm.Backup
	earliest := now
	for _, s := range targets {
		record, _ := view.Stack(s.service.Stack())
		every := s.policy.Verify.Every
		if every == 0 && (!drillsAutomatically(record, s) || !t.Store.Speaks(swarm.EpochLevel)) {
			continue
		}
		if tried, ok := t.drills.Load(s.volume); ok && now.Sub(tried.(time.Time)).Abs() < min(failureBackoff, cmp.Or(every, failureBackoff)) {
			continue
		}
		if window, due := windowDrillDue(view, s, now); due.Before(earliest) && (every > 0 || atRest(view, s, now)) {
			next, backup, earliest = s, window, due
		}
		backups := readableBackups(view, s.volume, "")
		if len(backups) == 0 {
			continue
		}
		image := imageOf(s.spec)
		history := record.Drills[s.volume]
		if placement.IsRolling(record) { // the new image may not stay
			image = history.Image
		}
		s, newest := leastDrilled(view, s, backups)
		due := drillDue(every, history, image, view.BackupsOf(s.volume), newest, now)
		if due.Before(earliest) && (every > 0 || atRest(view, s, now)) {
			next, backup, earliest = s, newest, due
		}
	}
	if next.volume == "" {
		return nil
	}
	t.drills.Store(next.volume, now) // delays the retry of a drill that cannot start or ends without a result
	var err error
	if next.policy.Verify.Every == 0 {
		err = t.beginAutomaticDrill(ctx, next, backup)
	} else {
		_, err = t.beginDrill(ctx, next, backup, "")
	}
	if err != nil {
		return fmt.Errorf("start restore drill of volume %s: %w", view.VolumeName(next.volume).Shown(), err)
	}
	return nil
}

// leastDrilled returns the part of a volume that has gone longest without a drill, and the newest of the given
// backups that belongs to it. The drills of a volume thus take turns among its replicas.
func leastDrilled(view *store.View, whole target, backups []swarm.Backup) (target, swarm.Backup) {
	chosen, newest := whole, backups[len(backups)-1]
	var oldest *time.Time
	for _, s := range whole.parts(view) {
		own := s.own(view, backups)
		if len(own) == 0 {
			continue
		}
		last := slices.MaxFunc(own, func(a, b swarm.Backup) int { return a.Drill.Began.Compare(b.Drill.Began) }).Drill.Began
		if oldest == nil || last.Before(*oldest) {
			chosen, newest, oldest = s, own[len(own)-1], &last
		}
	}
	return chosen, newest
}

// imageOf identifies the image of a service, also if its tag was moved.
func imageOf(service swarm.Service) string {
	return cmp.Or(string(service.Task.Manifest), service.Task.Image)
}

// drillDue returns when the newest of a volume's backups is to be tested; a time from now on means not
// yet. The interval is 0 for automatic drills. The first drill is due at once, so that a backup that
// cannot be restored shows up during deployment, and so is the first one with another image.
func drillDue(every time.Duration, history swarm.DrillHistory, image string, backups []swarm.Backup, newest swarm.Backup, now time.Time) time.Time {
	var last swarm.Backup
	for _, b := range backups {
		if b.Drill.Began.After(last.Drill.Began) && !b.Drill.Began.After(now) { // the clock may have been set back
			last = b
		}
	}
	due := now
	switch {
	case every > 0 && last.ID == "", every == 0 && history.Image == "":
		return time.Time{}
	case last.Drill.Failed() && newest.ID != last.ID:
		due = last.Drill.Began.Add(min(cmp.Or(every, failedDrillDelay), failedDrillDelay))
	case every > 0:
		due = last.Drill.Began.Add(every)
	}
	// Frequent deployments must not keep a node busy with the drills of a large volume.
	rested := last.Drill.Ended.Add(drillRestFactor * max(0, last.Drill.Ended.Sub(last.Drill.Began)-quickDrill))
	if history.Image != "" && history.Image != image && rested.Before(due) {
		return rested
	}
	return due
}

// runningDrill returns the requested drill in progress, if any. One that only has to delete its copy does not
// count, because its node may be down for a long time.
func runningDrill(view *store.View) (swarm.Restore, bool) {
	for _, r := range view.Restores() {
		if isRequestedDrill(r) && r.Phase < swarm.RestoreDone {
			return r, true
		}
	}
	return swarm.Restore{}, false
}
