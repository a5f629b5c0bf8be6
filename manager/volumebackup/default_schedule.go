package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file schedules the default backups. They wait for other work, and give way to it.

const (
	// All volumes are due at midnight, and after an upgrade. These limit the default backups that run at once.
	maxDefaultsPerNode = 2
	maxDefaults        = 8

	liveBackoff = 6 * time.Hour // after a live backup has failed, because each attempt may pause the services
)

// beginDefaultIfDue is beginIfDue for an automatic policy.
func (t *term) beginDefaultIfDue(ctx context.Context, s target, makers backupMakers) (*postponement, error) {
	view, now := t.Store.View(), t.Store.Now()
	volume := recordOn(view, s.volume, s.node(view))
	if volume.ID == "" || s.policy.Schedule == "" || !t.Store.Speaks(swarm.DefaultsLevel) {
		return nil, nil
	}
	attempts := only(s.own(view, ownBackups(view, s, makers)), func(b swarm.Backup) bool {
		return b.Stamp.UID == volume.Stamp.UID && b.Failure != swarm.BackupInterrupted
	})
	stack, _ := view.Stack(s.service.Stack())
	if stack.IsStopped() { // no server could answer, and one copy of the files is enough
		if s = s.asFiles(); slices.ContainsFunc(attempts, func(b swarm.Backup) bool { return b.Good() && b.Began.After(stack.Stop.At) }) {
			return nil, nil
		}
	}
	s.kind, s.live = swarm.DefaultBackup, !s.policy.Dumps()
	plan := schedule{s.policy, cron.NextBehind(t.Store.Behind())}
	if !t.isDefaultDue(view, s, plan, attempts, now) || s.live && len(attempts) == 0 && !t.hasFiles(ctx, view, volume) {
		return nil, nil
	}

	wait, waiting := t.postponed[s.series()]
	if !waiting || t.mustQueue(view, s.volume, volume.Node) {
		wait = postponement{began: now}
	}
	canWait := now.Sub(wait.began) < maxPostponement
	from, blocked := t.findSource(ctx, view, s, now, canWait)
	if from.Node != volume.Node { // the attempt must count for this copy, or it would be repeated at once
		if from = (swarm.Task{Node: volume.Node}); blocked == nil && !s.live {
			blocked = fmt.Errorf("service %s does not run on %s, which has the volume", s.service, hostname(view, volume.Node))
		}
	}
	if blocked == nil && s.live && !t.copiesLive(view, volume.Node) {
		blocked = fmt.Errorf("node %s runs an older build; run `gitswarm cluster upgrade`", hostname(view, volume.Node))
	}
	switch {
	case t.mustQueue(view, s.volume, volume.Node), canWait && (blocked != nil || placement.IsRolling(stack)):
		return &wait, nil
	case blocked == nil:
		_, err := t.begin(ctx, s, from, "")
		return nil, err
	case len(attempts) > 0 && !plan.missed(attempts, now, now): // its record stands
		return &wait, nil
	}
	return nil, t.recordMissed(ctx, view, s, from, blocked)
}

// isDefaultDue reports whether a volume needs a default backup, given the attempts for its present data.
func (t *term) isDefaultDue(view *store.View, s target, plan schedule, attempts []swarm.Backup, now time.Time) bool {
	if len(attempts) == 0 {
		return true
	}
	last := attempts[len(attempts)-1]
	bucket, _ := view.BackupTarget(offsiteTarget(view, s.service, s.policy))
	switch newBucket := bucket.Created.After(last.Began) && !bucket.Created.After(now); {
	case last.Ended.IsZero():
		return false
	case newBucket, lostWithNode(view, last), s.policy.Dumps() && predatesUpgrade(view, s.volume, attempts),
		s.policy.Dumps() && predatesDowngrade(view.RestoresOf(s.volume), attempts):
		return true
	case !s.defaulted && last.Kind == "" && last.By != "" && last.Good():
		// Before DefaultsLevel, this policy meant backups on demand. The schedule is new, so no run was missed.
		return !plan.next(t.began).After(now) && plan.missed(attempts, now, now)
	case last.Live && last.Problem != "" && last.Failure == "" && !neverStarted(last):
		return now.Sub(last.Ended) >= liveBackoff || plan.missed(attempts, now, now)
	}
	return !plan.due(attempts, now, now).After(now)
}

var errNoFiles = errors.New("the volume is empty")

// hasFiles reports whether a volume is known to have files. Otherwise it asks the node in the background. An empty
// volume gets no backup, so that its first one follows its first data.
func (t *term) hasFiles(ctx context.Context, view *store.View, volume swarm.KeptVolume) bool {
	key := fmt.Sprintf("find files in %s on %s", volume.ID, volume.Node)
	if created, found := t.filled.Load(key); found && created.(time.Time).Equal(volume.Created) {
		return true
	}
	if t.copiesLive(view, volume.Node) && nodeReady(view, volume.Node) && !t.retries.Waiting(key) {
		t.jobs.Start(ctx, key, func(ctx context.Context) error {
			ctx, cancel := context.WithTimeout(ctx, checkTimeout)
			defer cancel()
			found, err := t.Nodes.HasFiles(ctx, volume.Node, volume.ID)
			if found {
				t.filled.Store(key, volume.Created)
			} else {
				t.retries.Record(key, errNoFiles, time.Second, time.Minute)
			}
			return err
		})
	}
	return false
}

// mustQueue reports whether a default backup waits for other backups, or for a restore of its volume.
func (t *term) mustQueue(view *store.View, volume swarm.VolumeID, node swarm.NodeID) bool {
	var all, onNode int
	for other := range t.cancels.Range {
		if b, running := Running(view.BackupsOf(other.(swarm.VolumeID))); running && b.Kind == swarm.DefaultBackup {
			if all++; b.From == node {
				onNode++
			}
		}
	}
	_, running := Running(view.BackupsOf(volume))
	return running || isRestoring(view, volume) || all >= maxDefaults || onNode >= maxDefaultsPerNode
}

// hinders names the work that a running default backup must give way to, or returns "".
func hinders(view *store.View, b swarm.Backup) string {
	if b.Kind != swarm.DefaultBackup {
		return ""
	}
	stack, deployed := view.Stack(b.Service.Stack())
	volume := recordOn(view, b.Volume, b.From)
	_, hasTarget := view.BackupTarget(b.Offsite.Target)
	switch {
	case !deployed || stack.Leaves() || volume.ID == "" || !volume.Dropped.IsZero():
		return "a removal"
	case isRestoring(view, b.Volume):
		return "a restore"
	case view.HoldOn(volume).Relocates():
		return "a move"
	case !b.Files && placement.IsRolling(stack) && stack.Rollout.Touched.After(b.Began): // its locks would block a schema change
		return "a rollout"
	case b.Offsite.Target != "" && !hasTarget:
		return "the removal of its target"
	}
	return ""
}

// preempt ends a volume's running backup if that is a default one. It is repeated as soon as possible.
func (t *term) preempt(view *store.View, volume swarm.VolumeID, work string) {
	if b, running := Running(view.BackupsOf(volume)); running && b.Kind == swarm.DefaultBackup {
		t.interrupt(volume, backupError{swarm.BackupInterrupted, errors.New("it gave way to " + work)})
	}
}
