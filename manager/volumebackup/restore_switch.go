package volumebackup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/internal/revive"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// This file ends a restore: it switches to the staged copy or deletes it, and starts the service.
// Every step is idempotent and depends only on the record, so a new leader continues it.

const (
	switchTimeout  = time.Minute      // for retrying a switch that a reachable node refuses
	cleanupTimeout = time.Minute      // for each wait after a failure
	placeTimeout   = 10 * time.Second // for the scheduler to give the service a node
	createTimeout  = time.Minute      // for a busy leader to create the service's next task
)

// conclude runs the phases from the switch on. It does nothing in earlier phases.
func (t *term) conclude(ctx context.Context, ref swarm.Restore) error {
	for phase := swarm.RestorePhase(0); ; {
		view := t.Store.View()
		r := reload(view, ref)
		if r.Phase == phase || r.ID == "" || t.settled(view, r) {
			return nil
		}
		var err error
		switch phase = r.Phase; {
		case !r.Staged():
			return t.stepInPlace(ctx, view, r)
		case phase == swarm.RestoreSwitching:
			err = t.switchVolume(ctx, r)
		case phase == swarm.RestoreResuming:
			err = t.resume(ctx, r)
		case phase == swarm.RestoreReturning:
			err = t.unwind(ctx, r)
		case phase.Ended():
			return t.discard(ctx, r)
		}
		if err != nil {
			return err
		}
	}
}

// nodeRequest returns a request to switch to the staged copy or to discard it.
//
// Only the volume's own node gets the stamp. A copy with that stamp supersedes the volume, which
// must not happen to another node's copy before the switch is recorded.
func nodeRequest(r swarm.Restore, task swarm.BackupTask) swarm.BackupRequest {
	request := swarm.BackupRequest{Volume: r.Volume, ID: r.ID, Task: task, Undo: r.Staging.Undo}
	if inVolumePath(r) { // without a staged copy and a stamp, the node only checks that the files exist and are unused
		request.Undo = ""
	} else if r.To == r.Node && hostdir.IsVolume(r.Volume) { // it has no stamp on disk, so the files that are set aside get theirs
		request.Stamp = r.Before
	} else if r.To == r.Node {
		request.Stamp = r.After
	}
	return request
}

var errNodeDown = errors.New("the node is unreachable")

// switchVolume makes the staged copy the volume, first on the node and then in the log.
func (t *term) switchVolume(ctx context.Context, r swarm.Restore) error {
	if err := t.awaitHalted(ctx, r); err != nil && ctx.Err() == nil {
		return t.failRestore(ctx, r, "", err)
	}
	err := retryFor(ctx, switchTimeout, func() error {
		if view := t.Store.View(); !nodeReady(view, r.To) || reload(view, r).Phase != swarm.RestoreSwitching {
			return finalError{errNodeDown}
		}
		if err := t.stopAllUsers(ctx, r); err != nil { // the volume's lost node may have returned
			return err
		}
		return t.Nodes.ServeBackup(ctx, r.To, nodeRequest(r, swarm.SwitchToStaged))
	})
	switch {
	case errors.Is(err, errNodeDown) || ctx.Err() != nil:
		return nil // see obstacle
	case err != nil:
		return t.failRestore(ctx, r, "", fmt.Errorf("switch to the restored data: %w", err))
	}
	return t.setPhase(ctx, r, swarm.RestoreResuming, nil)
}

// resume starts the services of a volume that was restored, or records that a drill has passed.
func (t *term) resume(ctx context.Context, r swarm.Restore) error {
	if err := t.desire(ctx, tasksOf(t.Store.View(), r), swarm.DesiredRemove); err != nil {
		return err
	}
	if r.Staging.Drill {
		if err := t.recordDrill(ctx, r); err != nil {
			return err
		}
		return t.setPhase(ctx, r, swarm.RestoreDone, nil)
	}
	if err := cmp.Or(t.reviveUsers(ctx, r), t.recordHistory(ctx, r), t.recordRestoredSlot(ctx, r), t.awaitSwitched(ctx, r)); err != nil {
		return err
	}
	if !t.awaitsOtherVersion(ctx, r) {
		t.judgeApplication(ctx, &r, t.awaitApplication(ctx, r))
	}
	return t.setPhase(ctx, r, swarm.RestoreDone, nil)
}

// reviveUsers restarts the services that gave up on the volume's previous data.
func (t *term) reviveUsers(ctx context.Context, r swarm.Restore) error {
	view := t.Store.View()
	stacks, users := []swarm.StackName{r.Service.Stack()}, r.Staging.Clients.List()
	for _, task := range view.TasksOn(r.Node) { // other stacks may mount it as an external volume
		stacks = append(stacks, task.Service.Stack())
	}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(stacks))) {
		services, err := t.mountingServices(ctx, view, name, r.Volume)
		if err != nil {
			t.Log.Warn("cannot restart the stack's services after a restore", "stack", name, "volume", r.Volume, "err", err)
		}
		for _, service := range services {
			users = append(users, swarm.NewServiceID(name, service.Name))
		}
	}
	for _, id := range swarm.NewServiceSet(users...).List() {
		tasks := slices.DeleteFunc(view.Tasks(id.Stack()), func(task swarm.Task) bool { return task.Created.After(r.Since) })
		if err := t.decide(ctx, id.Stack(), revive.Desires(tasks, id, "volume was restored")); err != nil {
			return err
		}
	}
	return nil
}

// awaitService waits until the restore's service is healthy, and otherwise returns why it is not.
// It does not wait for a service that is not meant to run.
func (t *term) awaitService(ctx context.Context, r swarm.Restore, timeout time.Duration) error {
	progress := time.Now()
	return retryFor(ctx, timeout, func() error {
		view := t.Store.View()
		task, found := newestReplica(view, r)
		crashes := slices.DeleteFunc(view.Tasks(r.Service.Stack()), func(task swarm.Task) bool {
			crashed := task.Status.State == swarm.TaskFailed && task.Excused == "" && task.Status.Since.After(r.Since)
			return !crashed || task.Service != r.Service || task.Run != nil || !concerns(r, task)
		})
		switch state := task.Status.State; {
		case !found || task.Job || !t.wantsReplicas(ctx, view, r) || othersLost(view, r):
			return nil
		case task.Desired == swarm.DesiredRun && task.Excused == "" && (state == swarm.TaskHealthy || state == swarm.TaskComplete):
			return nil
		case !state.Live() && task.Excused == "" && task.Status.Since.After(r.Since):
			return finalError{exitError(task.ID, task.Status)}
		case len(crashes) >= maxStartFailures: // each is replaced at once, so the newest task never shows it
			last := slices.MaxFunc(crashes, func(a, b swarm.Task) int { return a.Created.Compare(b.Created) })
			return finalError{exitError(last.ID, last.Status)}
		case r.Phase == swarm.RestoreReturning && !nodeReady(view, r.Node): // a failover waits for the end of the restore
			return finalError{errNodeDown}
		case state.Live() && nodeReady(view, task.Node):
			progress = time.Now()
		}
		err := errors.New(cmp.Or(task.Status.Summary(), "it has not started yet"))
		patience := placeTimeout
		if r.Phase == swarm.RestoreResuming && !task.Status.State.Live() {
			patience = createTimeout
		}
		if time.Since(progress) > patience {
			return finalError{err}
		}
		return err
	})
}

func newestReplica(view *store.View, r swarm.Restore) (newest swarm.Task, found bool) {
	for _, task := range view.Tasks(r.Service.Stack()) {
		if task.Service == r.Service && task.Run == nil && concerns(r, task) && !task.Created.Before(newest.Created) {
			newest, found = task, true
		}
	}
	return newest, found
}

// wantsReplicas reports whether the restore's service exists and is not scaled to 0.
func (t *term) wantsReplicas(ctx context.Context, view *store.View, r swarm.Restore) bool {
	record, _ := view.Stack(r.Service.Stack())
	services, _ := t.mountingServices(ctx, view, r.Service.Stack(), r.Volume) // without them, there is nothing to wait for
	return !record.IsIdle() && !record.IsStopped() && slices.ContainsFunc(services, func(s swarm.Service) bool {
		s.Replicas, _ = record.ReplicasOf(&s)
		wanted := r.Slots == "" || r.Slots.Overlaps(volumeslots.Wanted(record, s, view.Tasks(record.Name)))
		return s.Name == r.Service.Name() && (s.Replicas > 0 && wanted || s.Mode.PerNode())
	})
}

// unwind ends a failed restore or drill. Its tasks are kept for their logs.
func (t *term) unwind(ctx context.Context, r swarm.Restore) error {
	desired := swarm.DesiredStop
	if (r.Staging.Automatic || r.Staging.Open) && r.Staging.Failure == swarm.RestoreCanceled { // something waits for its room or its stack
		desired = swarm.DesiredRemove
	}
	if err := t.desire(ctx, tasksOf(t.Store.View(), r), desired); err != nil {
		return err
	}
	if r.Staging.Drill {
		if err := t.recordDrill(ctx, r); err != nil {
			return err
		}
		return t.setPhase(ctx, r, swarm.RestoreFailed, nil)
	}
	// The waits only make the end of the restore mean that all is as before. If they time out,
	// discard is repeated, and status reports on the service.
	if view := t.Store.View(); nodeReady(view, r.To) {
		_ = t.discard(ctx, r)
	}
	stopped := func(task swarm.Task) bool {
		return task.Service == r.Service && task.Excused == restoreStopReason && !task.DesiredAt.Before(r.Staging.Began)
	}
	if slices.ContainsFunc(t.Store.View().Tasks(r.Service.Stack()), stopped) {
		_ = t.awaitService(ctx, r, cleanupTimeout)
	}
	return t.setPhase(ctx, r, swarm.RestoreFailed, nil)
}

// discard deletes the staged copy of a failed restore or of a drill, and then the drill's record.
func (t *term) discard(ctx context.Context, r swarm.Restore) error {
	err := retryFor(ctx, cleanupTimeout, func() error {
		view := t.Store.View()
		if _, known := view.Node(r.To); !known {
			return nil
		}
		if !nodeReady(view, r.To) {
			return finalError{errNodeDown}
		}
		if tasks := tasksOf(view, r); slices.ContainsFunc(tasks, func(task swarm.Task) bool { return task.Status.State.Live() }) {
			return cmp.Or(t.desire(ctx, tasks, swarm.DesiredStop), errors.New("its task has not stopped"))
		}
		return cmp.Or(t.Nodes.ServeBackup(ctx, r.To, nodeRequest(r, swarm.DiscardStaged)), t.removeUpload(ctx, r))
	})
	if err != nil {
		return fmt.Errorf("delete the staged copy of volume %s: %w", r.Volume.Shown(), err)
	}
	if r.Staging.Drill {
		_, err = t.propose(ctx, store.Command{DropRestore: &r})
		return err
	}
	t.restores.cleaned.Store(r.Key(), true)
	return nil
}
