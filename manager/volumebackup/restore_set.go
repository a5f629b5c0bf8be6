package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// A restore of a whole stack is a set of ordinary restores. They wait for each other before the stack stops, and
// again before the switch. The store then switches all of them or none; see store.View.RestoreSet.

// restoreSet coordinates the staging of a set. It exists only on the leader that began it.
type restoreSet struct{ prepared, staged *barrier }

// RestoreStack starts restoring all volumes of a stack, and returns what it restores.
func (m *Controller) RestoreStack(ctx context.Context, request control.StackRestoreRequest, by string) (control.StackRestore, error) {
	plans := make(chan control.StackRestore, 1)
	lists, err := m.stackCandidates(ctx, request)
	if err == nil {
		err = m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
			p, err := t.planRestoreSet(ctx, t.Store.View(), request, lists)
			if err == nil && len(p.jobs) > 0 {
				first := p.jobs[0]
				first.Staging.Set = first.ID // all services of the stack are its clients
				if note := t.describeMigrations(ctx, first); note != "" {
					p.Notes = append(p.Notes, note)
				}
			}
			if err == nil && !request.DryRun {
				p.ID, err = t.launchSet(ctx, p.jobs, by)
			}
			plans <- p.StackRestore
			return err
		})
	}
	if err != nil {
		return control.StackRestore{}, fmt.Errorf("restore stack %s: %w", request.Stack, err)
	}
	return <-plans, nil
}

// launchSet records the restores of a set, stages them in the background, and returns the ID of the set.
func (t *term) launchSet(ctx context.Context, jobs []restoreJob, by string) (string, error) {
	view := t.Store.View()
	var volumes []swarm.VolumeID
	for _, job := range jobs {
		volumes = append(volumes, job.Volume)
	}
	id, set := sharedID(view, volumes, t.Store.Now()), &restoreSet{newBarrier(len(jobs)), newBarrier(len(jobs))}
	t.restoreSets.Store(jobs[0].Service.Stack(), set)
	for i := range jobs {
		job := &jobs[i]
		job.By, job.Staging.Set = by, id
		job.ID = nextFreeID(t.Store.View(), job.Volume, timeOfID(id)) // replicas with their own copies need one each
		if err := t.launch(ctx, *job); err != nil {
			if i > 0 {
				err = errors.Join(err, t.failRestore(ctx, reload(t.Store.View(), jobs[0].Restore), swarm.RestoreInterrupted, err))
			}
			return "", err
		}
	}
	return id, nil
}

// awaitSet blocks until all restores of a job's set are ready for a phase.
func (t *term) awaitSet(ctx context.Context, job *restoreJob, phase swarm.RestorePhase) error {
	value, _ := t.restoreSets.Load(job.Service.Stack())
	switch set, _ := value.(*restoreSet); {
	case job.Staging.Set == "":
	case phase == swarm.RestoreHolding:
		return set.prepared.wait(ctx)
	case phase == swarm.RestoreSwitching:
		if err := t.awaitHalted(ctx, job.Restore); err != nil {
			return err
		}
		return set.staged.wait(ctx)
	}
	return nil
}

// stopStaging cancels the work on a restore that has failed, and on the rest of its set.
func (t *term) stopStaging(r swarm.Restore) {
	for _, member := range append(t.Store.View().RestoreSet(r), r) {
		if cancel, ok := t.restores.cancels.Load(member.Key()); ok && member.Phase >= swarm.RestoreReturning {
			cancel.(context.CancelFunc)()
		}
	}
}

// awaitSwitched blocks until no restore of r's set is left to switch. One whose node is down may take any time.
func (t *term) awaitSwitched(ctx context.Context, r swarm.Restore) error {
	return retryFor(ctx, restoreTimeout, func() error {
		set := t.Store.View().RestoreSet(r)
		if at := slices.IndexFunc(set, func(r swarm.Restore) bool { return r.Phase <= swarm.RestoreSwitching }); at >= 0 {
			return fmt.Errorf("volume %s has not switched yet", set[at].Volume.Shown())
		}
		return nil
	})
}

// stackCandidates returns the up-to-date lists of the copies that a request chooses from, by their volume.
func (m *Controller) stackCandidates(ctx context.Context, request control.StackRestoreRequest) (map[swarm.VolumeID]copies.List, error) {
	found := make(chan []swarm.VolumeID, 1)
	err := m.runOnLeader(ctx, func(ctx context.Context, t *term) error {
		d, err := t.stackDataOf(ctx, t.Store.View(), request.Stack, request.From)
		found <- d.volumes
		return err
	})
	if err != nil {
		return nil, err
	}
	lists := make(map[swarm.VolumeID]copies.List)
	for _, volume := range <-found {
		source := sourceVolume(m.Store.View(), volume, cmp.Or(request.From, request.Stack))
		one := control.RestoreRequest{Volume: volume, From: source, Copy: request.ID, AnyCopy: true, Point: request.Point}
		if lists[source], err = m.candidates(ctx, one); err != nil {
			return nil, err
		}
		lists[source] = lists[source].WithoutSeeds()
	}
	return lists, nil
}

// undone returns the restores that a request undoes, which are those of its set that have switched.
func undone(view *store.View, request control.StackRestoreRequest) []swarm.Restore {
	return slices.DeleteFunc(view.Restores(), func(r swarm.Restore) bool {
		named := request.ID != "" && request.From == "" && r.Staging.Set == request.ID && r.Service.Stack() == request.Stack
		return !named || r.Phase != swarm.RestoreDone
	})
}
