package volumebackup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbupgrade"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A major upgrade of PostgreSQL is a restore whose source is the volume itself. This file starts one for the
// rollout that waits for it, and upgrade_staged.go fills its staged copy. See internal/dbupgrade/DESIGN.md.

// BeginUpgrade starts the conversion that a stack's rollout waits for, unless the record is outdated.
func (m *Controller) BeginUpgrade(ctx context.Context, record swarm.StackRecord, f dbupgrade.Finding) error {
	return m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
		view := t.Store.View()
		now, _ := view.Stack(record.Name)
		restores := view.RestoresOf(f.Volume)
		upgraded, done := dbupgrade.Undoable(restores)
		outdated := now.Rollout.ID != record.Rollout.ID || done && upgraded.Staging.UpgradeTo == f.To
		if outdated || isRestoring(view, f.Volume) || dbupgrade.Failure(f, restores, record.Rollout.Began) != "" {
			return nil
		}
		job, former, err := t.planUpgrade(ctx, view, record, f)
		if err != nil {
			return err
		}
		return t.launchWith(ctx, job, func(ctx context.Context, job *restoreJob) error {
			return (&conversion{term: t, job: job, former: former}).stage(ctx)
		})
	})
}

// planUpgrade also returns the service that reads the old data.
func (t *term) planUpgrade(
	ctx context.Context, view *store.View, record swarm.StackRecord, f dbupgrade.Finding,
) (job restoreJob, former swarm.Service, err error) {
	now := t.Store.Now()
	job = restoreJob{service: f.Service, Restore: swarm.Restore{
		Volume: f.Volume, ID: nextFreeID(view, f.Volume, now), Service: swarm.NewServiceID(record.Name, f.Service.Name),
		Phase: swarm.RestorePreparing, Since: now,
		// The schema stays as it is, but a preview's seed may still have to be migrated.
		Staging: swarm.Staging{Began: now, UpgradeFrom: f.From, UpgradeTo: f.To, SkipPreStart: record.Preview == nil},
	}}
	if job.Node, err = t.currentNode(view, job.Restore); err != nil {
		return job, former, err
	}
	if job.To = job.Node; !nodeReady(view, job.Node) {
		return job, former, fmt.Errorf("node %s is unreachable", hostname(view, job.Node))
	}
	if former = f.Old; former.Name == "" {
		preview, _ := view.PreviewEnvironment(record.Preview.Source, record.Preview.Name)
		source, err := t.target(ctx, view, sourceOf(view, preview, f.Volume))
		if err != nil {
			return job, former, fmt.Errorf("no image of version %s is known; run `gitswarm preview reset %s`", f.From, preview.Name)
		}
		former = job.withImageOf(source)
	}
	policy := &swarm.BackupPolicy{Type: swarm.Postgres}
	job.service.Backup, former.Backup, job.Staging.Image = policy, policy, imageOf(former)
	kept := recordOn(view, f.Volume, job.Node)
	job.Slots = kept.Slots
	stampStaged(view, &job.Restore, swarm.Backup{Stamp: kept.Stamp})
	return job, former, t.place(ctx, view, &job)
}

// withImageOf returns the service of a preview with the image and mount path of the one that its seed is from.
func (job *restoreJob) withImageOf(source target) swarm.Service {
	s := job.service
	s.Image, s.Task.Image, s.Task.Manifest = source.spec.Image, source.spec.Task.Image, source.spec.Task.Manifest
	s.Task.Mounts = slices.Clone(s.Task.Mounts)
	for _, theirs := range source.spec.Task.Mounts {
		for i := range s.Task.Mounts {
			if job.restores(&s.Task.Mounts[i]) && swarm.NewVolumeID(source.service.Stack(), theirs.Source) == source.volume {
				s.Task.Mounts[i].Target = theirs.Target
			}
		}
	}
	return s
}

// seedIsOlder reports whether a preview's service runs a later PostgreSQL than the volume that its seed is from.
func seedIsOlder(view *store.View, service swarm.Service, source swarm.VolumeID) bool {
	upgradable := service.Image.Database == swarm.Postgres && service.Image.DataDir != ""
	return upgradable && dbupgrade.Judge{State: view}.IsOlder(source, service.Image.Major)
}

// awaitsOtherVersion reports whether a restore leaves the start of its service to a rollout or an upgrade.
func (t *term) awaitsOtherVersion(ctx context.Context, r swarm.Restore) bool {
	if r.Staging.UpgradeTo != "" || r.Staging.Seed == "" {
		return r.Staging.UpgradeTo != ""
	}
	record, _ := t.Store.View().Stack(r.Service.Stack())
	stack, _ := t.contents(ctx, status.Target(record).Content) // the wait for the service reports an error
	service, _ := stack.Service(r.Service.Name())
	return seedIsOlder(t.Store.View(), service, r.Staging.Source)
}

// isAbandonedUpgrade reports whether the rollout that r converts for has failed, or a later commit has another version.
func (t *term) isAbandonedUpgrade(ctx context.Context, view *store.View, r swarm.Restore) bool {
	if r.Staging.UpgradeTo == "" || r.Phase >= swarm.RestoreSwitching {
		return false
	}
	record, _ := view.Stack(r.Service.Stack())
	stack, err := t.contents(ctx, record.Accepted.Content)
	service, _ := stack.Service(r.Service.Name())
	failed := []swarm.Phase{swarm.PhaseRollingBack, swarm.PhaseRolledBack, swarm.PhasePaused, swarm.PhaseFailed}
	return slices.Contains(failed, record.Rollout.Phase) || err == nil && service.Image.Major != r.Staging.UpgradeTo
}

// upgradeFailure classifies the failure of an upgrade. Only an interrupted one is repeated.
func (t *term) upgradeFailure(job restoreJob, cause error) swarm.RestoreFailure {
	node, _ := t.Store.View().Node(job.To)
	nodeFailed := node.State != swarm.NodeReady || node.Description.Instance != job.boot
	if nodeFailed || wire.Lost(cause) || errors.Is(cause, io.ErrUnexpectedEOF) || errors.Is(cause, store.ErrStale) {
		return swarm.RestoreInterrupted
	}
	return ""
}

// predatesUpgrade reports whether the last attempt at a backup, if any, was made of an earlier major version.
func predatesUpgrade(view *store.View, volume swarm.VolumeID, backups []swarm.Backup) bool {
	r, upgraded := dbupgrade.Undoable(view.RestoresOf(volume))
	return upgraded && (len(backups) == 0 || backups[len(backups)-1].Began.Before(r.Since))
}

// crossesUpgrade reports whether a copy was set aside by an upgrade or after it, and so may have another version.
func crossesUpgrade(view *store.View, volume swarm.VolumeID, aside string) bool {
	return slices.ContainsFunc(view.RestoresOf(volume), func(r swarm.Restore) bool {
		return r.Staging.UpgradeTo != "" && r.Phase == swarm.RestoreDone && r.ID <= aside
	})
}
