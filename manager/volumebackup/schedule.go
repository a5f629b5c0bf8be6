package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// reconcile starts the backups that are due and the periodic work on stored backups. A failure that
// concerns one stack or volume does not hold up the others.
func (t *term) reconcile(ctx context.Context) error {
	if !t.Store.Speaks(level) {
		return nil // a manager on an older build could not decode the log entries
	}
	view := t.Store.View()
	targets, err := t.targets(ctx, view)
	if err == nil { // without all policies, a grant may seem to be missing
		t.refreshEnvironments(ctx, declared(targets))
	}
	errs := []error{err}
	makers := make(backupMakers, len(targets))
	for _, s := range targets {
		makers[s.volume] = append(makers[s.volume], s.service)
	}
	postponed := make(map[scheduled]postponement)
	for _, s := range inTurn(view, targets) {
		beginIfDue := t.beginIfDue
		if s.automatic {
			beginIfDue = t.beginDefaultIfDue
		}
		wait, err := beginIfDue(ctx, s, makers)
		if wait != nil {
			postponed[s.series()] = *wait
		}
		errs = append(errs, err)
	}
	for _, s := range targets {
		t.jobs.Start(ctx, "retention of "+string(s.volume)+" by "+string(s.service), func(ctx context.Context) error {
			return errors.Join(t.applyRetention(ctx, s, makers), t.relocate(ctx, s.volume))
		})
	}
	if t.Store.Speaks(swarm.RecoveryLevel) {
		t.jobs.Start(ctx, "backups on leaving nodes", t.evacuate)
	}
	t.jobs.Start(ctx, "backups without retention", func(ctx context.Context) error { return t.pruneUnretained(ctx, makers) })
	if err == nil { // otherwise a volume may only seem to have no policy
		t.jobs.Start(ctx, "backups of deleted volumes", func(ctx context.Context) error { return t.pruneLeftBehind(ctx, makers) })
	}
	t.jobs.Start(ctx, "old seeds", func(ctx context.Context) error { return t.pruneSeeds(ctx, targets) })
	t.postponed = postponed
	if len(targets) > 0 {
		t.startImports(ctx)
	}
	t.reconcileOffsite(ctx)
	t.jobs.Start(ctx, "old restores", func(ctx context.Context) error { return t.pruneRestores(ctx, view, t.Store.Now()) })
	return errors.Join(append(errs, t.reconcileDrills(ctx, targets))...)
}

// inTurn returns the parts of the targets, first those whose last backup began longest ago. The copies of
// a volume and the members of a quorum group are backed up one at a time, and none may starve.
func inTurn(view *store.View, targets []target) (parts []target) {
	last := make(map[scheduled]time.Time)
	for _, whole := range targets {
		for _, s := range whole.parts(view) {
			parts = append(parts, s)
			for _, b := range s.own(view, view.BackupsOf(s.volume)) {
				if !neverStarted(b) {
					last[s.series()] = b.Began
				}
			}
		}
	}
	slices.SortStableFunc(parts, func(a, b target) int {
		return last[a.series()].Compare(last[b.series()])
	})
	return parts
}

// scheduled identifies the backups that one service makes of one part of a volume.
type scheduled struct {
	volume  swarm.VolumeID
	service swarm.ServiceID
	slots   swarm.SlotSet
}

func (s target) series() scheduled { return scheduled{s.volume, s.service, s.part.Slots} }

// postponement is the state of a scheduled backup that is due but cannot start.
type postponement struct {
	began    time.Time
	deployed time.Time // start of the rollout at that time; later rollouts do not reset the schedule
}

// beginIfDue starts a target's scheduled backup. A backup that cannot start is postponed, and then
// recorded as failed. While it is postponed, beginIfDue returns the state of the wait.
func (t *term) beginIfDue(ctx context.Context, s target, makers backupMakers) (*postponement, error) {
	view, now := t.Store.View(), t.Store.Now() // a fresh view: stacks that share a volume take turns
	all := ownBackups(view, s, makers)
	backups := s.own(view, all)
	if _, running := Running(backups); running || isRestoring(view, s.volume) {
		return nil, nil
	}
	record, _ := view.Stack(s.service.Stack())
	final := func(b swarm.Backup) bool { return b.Good() && b.Began.After(record.Stop.At) }
	if record.IsStopped() && (s.policy.Dumps() || slices.ContainsFunc(backups, final)) {
		// A dump needs its server, and further identical file backups would evict the older ones.
		return nil, nil
	}
	plan := schedule{s.policy, cron.NextBehind(t.Store.Behind())}
	wait, waiting := t.postponed[s.series()]
	if !waiting {
		wait = postponement{began: now, deployed: record.Rollout.Began}
	}
	if earlier := volumeslots.LastUnslotted(all).Began; earlier.After(wait.deployed) && !earlier.After(now) && !s.policy.Dumps() {
		wait.deployed = earlier
	}
	replace := s.policy.Dumps() && len(backups) > 0 && lostWithNode(view, backups[len(backups)-1])
	replace = replace || s.policy.Dumps() && predatesUpgrade(view, s.volume, backups)
	replace = replace || s.policy.Dumps() && predatesDowngrade(view.RestoresOf(s.volume), backups)
	if due := plan.due(backups, wait.deployed, now); !replace && (due.IsZero() || due.After(now)) {
		return nil, nil
	}

	canWait := now.Sub(wait.began) < plan.maxWait(now)
	from, blocked := t.findSource(ctx, view, s, now, canWait)
	if _, running := Running(view.BackupsOf(s.volume)); running || errors.Is(blocked, errTurn) {
		wait.began = now // time in the queue does not count as missed
		return &wait, nil
	}
	if blocked == nil && placement.IsRolling(record) && (canWait || !s.policy.Dumps()) {
		blocked = fmt.Errorf("a file backup stops the service, and a rollout of stack %[1]s is in progress; see `gitswarm status %[1]s`", record.Name)
	}
	switch {
	case blocked == nil:
		_, err := t.begin(ctx, s, from, "")
		return nil, err
	case len(backups) == 0 && errors.Is(blocked, errNoVolume): // there has never been any data
		return nil, nil
	case !plan.missed(backups, wait.deployed, now):
		return nil, nil
	case canWait:
		return &wait, nil
	}
	return nil, t.recordMissed(ctx, view, s, from, blocked)
}

// recordMissed records that a scheduled backup could not start; see neverStarted.
func (t *term) recordMissed(ctx context.Context, view *store.View, s target, from swarm.Task, cause error) error {
	backup := t.newBackup(view, s, from, "")
	backup.Ended, backup.Problem = backup.Began, cause.Error()
	return t.put(ctx, backup)
}

// predatesDowngrade reports whether a major upgrade was undone after the last attempt at a backup. That dump may
// be of the newer version, which the older one cannot load.
func predatesDowngrade(restores []swarm.Restore, backups []swarm.Backup) bool {
	return len(backups) > 0 && slices.ContainsFunc(restores, func(undo swarm.Restore) bool {
		undone := func(r swarm.Restore) bool { return r.Staging.UpgradeTo != "" && r.ID == undo.Staging.Undo }
		since := undo.Phase == swarm.RestoreDone && backups[len(backups)-1].Began.Before(undo.Since)
		return since && !undo.Staging.Drill && slices.ContainsFunc(restores, undone)
	})
}
