package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/cron"
	"github.com/gitswarm/gitswarm/manager/placement"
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
	errs := []error{err}
	volumeOf := make(map[swarm.ServiceID]swarm.VolumeID, len(targets))
	for _, s := range targets {
		volumeOf[s.service] = s.volume
	}
	postponed := make(map[swarm.ServiceID]postponement)
	for _, s := range targets {
		wait, err := t.beginIfDue(ctx, s, volumeOf)
		if wait != nil {
			postponed[s.service] = *wait
		}
		errs = append(errs, err)
		t.background(ctx, "retention of "+string(s.service), func(ctx context.Context) error {
			return errors.Join(t.applyRetention(ctx, s, volumeOf), t.relocate(ctx, s.volume))
		})
	}
	t.postponed = postponed
	if len(targets) > 0 {
		t.startImports(ctx)
	}
	t.reconcileOffsite(ctx)
	t.background(ctx, "old restores", func(ctx context.Context) error { return t.pruneRestores(ctx, view, t.Store.Now()) })
	return errors.Join(append(errs, t.reconcileDrills(ctx, targets))...)
}

// postponement is the state of a scheduled backup that is due but cannot start.
type postponement struct {
	began    time.Time
	deployed time.Time // start of the rollout at that time; later rollouts do not reset the schedule
}

// beginIfDue starts a target's scheduled backup. A backup that cannot start is postponed, and then
// recorded as failed. While it is postponed, beginIfDue returns the state of the wait.
func (t *term) beginIfDue(ctx context.Context, s target, volumeOf map[swarm.ServiceID]swarm.VolumeID) (*postponement, error) {
	view, now := t.Store.View(), t.Store.Now() // a fresh view: stacks that share a volume take turns
	if _, running := Running(view.BackupsOf(s.volume)); running || s.policy.Schedule == "" || isRestoring(view, s.volume) {
		return nil, nil
	}
	backups := ownBackups(view, s, volumeOf)
	record, _ := view.Stack(s.service.Stack())
	final := func(b swarm.Backup) bool { return b.Good() && b.Began.After(record.Stop.At) }
	if record.IsStopped() && (s.policy.Dumps() || slices.ContainsFunc(backups, final)) {
		// A dump needs its server, and further identical file backups would evict the older ones.
		return nil, nil
	}
	plan := schedule{s.policy, cron.NextBehind(t.Store.Behind())}
	wait, waiting := t.postponed[s.service]
	if !waiting {
		wait = postponement{began: now, deployed: record.Rollout.Began}
	}
	replace := s.policy.Dumps() && len(backups) > 0 && lostWithNode(view, backups[len(backups)-1])
	if due := plan.due(backups, wait.deployed, now); !replace && (due.IsZero() || due.After(now)) {
		return nil, nil
	}

	canWait := now.Sub(wait.began) < plan.maxWait(now)
	from, blocked := t.findSource(view, s, now, canWait)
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
	backup := t.newBackup(view, s, from, "")
	backup.Ended, backup.Problem = backup.Began, blocked.Error()
	return nil, t.put(ctx, backup)
}
