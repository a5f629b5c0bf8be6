package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/runningjobs"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/internal/disruption"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxPrecopies = 4 // moves that copy at the same time while their services run
	maxPasses    = 6
	shortPass    = time.Second // a pass this fast leaves little for the next one
	smallPass    = 8 << 20     // bytes; likewise

	reconnectTimeout = 10 * time.Second // for nodes to find a manager after a leader change
)

// Syncer is implemented by Agents that can carry out moves with VolumeMove.Synced set.
type Syncer interface {
	SyncVolumes(ctx context.Context, request swarm.VolumeSync, progress func(swarm.SyncProgress)) (swarm.SyncResult, error)
	InspectStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) ([]swarm.StandbyInfo, error)
	PromoteStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID, notBefore time.Time) ([]swarm.StandbyInfo, error)
}

// resume calls a function that can be repeated. For a move that an earlier leader began, it retries
// while the nodes may still be looking for this one.
func (m *Mover) resume(ctx context.Context, move Move, try func() error) error {
	for {
		err := try()
		if err == nil || move.Began.After(m.started) || m.Store.Now().Sub(m.started) > reconnectTimeout || sleep.For(ctx, pollInterval) != nil {
			return err
		}
	}
}

// precopy copies most of the data while the services run, and then records that they must stop.
func (m *Mover) precopy(ctx context.Context, move Move) {
	tracker := &progressTracker{mover: m, move: move}
	for {
		err := m.resume(ctx, move, func() error { return m.catchUp(ctx, move, tracker) })
		if err != nil {
			m.finish(ctx, tracker.snapshot(), err)
			return
		}
		stopping := tracker.snapshot()
		stopping.Precopy = false
		if m.propose(ctx, stopping) == nil || sleep.For(ctx, pollInterval) != nil {
			return
		}
	}
}

// catchUp returns nil when the services can stop: little is left to copy, nothing else uses the
// volumes, and the destination is ready.
func (m *Mover) catchUp(ctx context.Context, move Move, tracker *progressTracker) error {
	if err := m.Prepare(ctx, move); err != nil {
		return err
	}
	for {
		if err := m.precopyVolumes(ctx, move, tracker); err != nil {
			return err
		}
		if !m.isBusy(ctx, move) {
			return m.Prepare(ctx, move) // the stack may have changed
		}
		for m.isBusy(ctx, move) {
			if err := sleep.For(ctx, pollInterval); err != nil {
				return err
			}
		}
	}
}

// precopyVolumes copies the volumes of a move while they are in use.
func (m *Mover) precopyVolumes(ctx context.Context, move Move, tracker *progressTracker) error {
	err := m.converge(ctx, func() (swarm.SyncResult, error) {
		return m.sync(ctx, move, swarm.SyncLive, func(p swarm.SyncProgress) { tracker.progress(ctx, false, min(p.Done, move.Size)) })
	})
	failed, reported := errors.AsType[*swarm.SyncError](err)
	if onlyLongerStop := reported && failed.Failure == swarm.SyncPauseTooLong || isSourceFull(err, move); err != nil && !onlyLongerStop {
		return err
	}
	return nil
}

// converge repeats a live sync until another pass would not shorten the final one.
func (m *Mover) converge(ctx context.Context, sync func() (swarm.SyncResult, error)) error {
	select {
	case m.precopies <- struct{}{}:
		defer func() { <-m.precopies }()
	case <-ctx.Done():
		return ctx.Err()
	}
	var previous swarm.SyncResult
	for pass := range maxPasses {
		began := time.Now()
		result, err := sync()
		if err != nil || time.Since(began) < shortPass || pass > 0 && (result.Sent < smallPass || result.Sent > previous.Sent*3/4) {
			return err
		}
		previous = result
	}
	return nil
}

func (m *Mover) sync(ctx context.Context, move Move, mode swarm.SyncMode, progress func(swarm.SyncProgress)) (swarm.SyncResult, error) {
	return m.syncer().SyncVolumes(ctx, move.request(mode), progress)
}

func (m Move) request(mode swarm.SyncMode) swarm.VolumeSync {
	return swarm.VolumeSync{Volumes: m.Volumes, From: m.Node, To: m.To, Mode: mode, MaxPause: m.maxPause}
}

// isSourceFull reports whether a sync failed because the source has no room for its index.
func isSourceFull(err error, move Move) bool {
	failed, ok := errors.AsType[*swarm.SyncError](err)
	return ok && failed.Failure == swarm.SyncNoSpace && failed.Node == move.Node
}

// isBusy reports whether the services must wait for something else before they stop: a job, a backup,
// the removal of an old copy on the destination, or another member of their quorum group.
func (m *Mover) isBusy(ctx context.Context, move Move) bool {
	view := m.Store.View()
	users := m.affected(view, move)
	moves := func(v swarm.KeptVolume) bool { return slices.Contains(move.Volumes, v.ID) }
	backedUp := func(v swarm.KeptVolume) bool {
		return moves(v) && (v.Held || slices.ContainsFunc(view.BackupsOf(v.ID), func(b swarm.Backup) bool { return b.Ended.IsZero() }))
	}
	return slices.ContainsFunc(view.VolumesOn(move.Node), backedUp) ||
		slices.ContainsFunc(view.VolumesOn(move.To), func(v swarm.KeptVolume) bool { return moves(v) && !v.Dropped.IsZero() }) ||
		slices.ContainsFunc(users, func(t swarm.Task) bool { return t.Job || m.neededByJob(ctx, view, t) }) ||
		disruption.Check(ctx, view, m.Contents, users) != nil
}

// neededByJob reports whether a running job depends on the task. A stack that cannot be read is left to
// disruption.Check.
func (m *Mover) neededByJob(ctx context.Context, view *store.View, task swarm.Task) bool {
	stack, _ := disruption.Load(ctx, view, m.Contents, task.Service.Stack())
	jobs := runningjobs.Stack{Accepted: stack.Accepted, Healthy: stack.Healthy, Tasks: stack.Tasks, Up: disruption.Up(view)}
	_, found := jobs.Needing(task)
	return found
}

// cutOver sends the remaining changes of volumes that are no longer in use, and makes the copies the
// destination's volumes.
func (m *Mover) cutOver(ctx context.Context, move Move) {
	err := m.resume(ctx, move, func() error { return m.transferRest(ctx, move) })
	if isSourceFull(err, move) && move.Slots == "" {
		m.copy(ctx, move)
		return
	}
	if err == nil {
		move.Copied, move.Checked = move.Size, move.Size
		m.Arriving(ctx, move)
	}
	m.finish(ctx, move, err)
}

func (m *Mover) transferRest(ctx context.Context, move Move) error {
	syncer := m.syncer()
	taken, err := finalCopy(ctx, syncer, move)
	if err == nil && taken.IsZero() {
		var result swarm.SyncResult
		tracker := &progressTracker{mover: m, move: move, reportedAt: time.Now()}
		mode := swarm.SyncFinal
		if move.Slots != "" { // other replicas still use the volumes
			mode = swarm.SyncConsistent
		}
		result, err = m.sync(ctx, move, mode, func(p swarm.SyncProgress) { tracker.progress(ctx, true, min(p.Done, move.Size)) })
		taken = result.Taken
	}
	if err == nil {
		_, err = syncer.PromoteStandby(ctx, move.To, move.Volumes, taken)
	}
	return err
}

// finalCopy returns when an earlier leader took the final copy for this move, or zero if none did.
// Nothing can have written to the volumes since, so the move completes even if its source is lost.
func finalCopy(ctx context.Context, syncer Syncer, move Move) (taken time.Time, err error) {
	copies, err := syncer.InspectStandby(ctx, move.To, move.Volumes)
	if err != nil {
		return taken, fmt.Errorf("inspect the copy: %w", err)
	}
	stale := func(c swarm.StandbyInfo) bool { return !c.Final || c.From != move.Node || c.Taken.Before(move.Began) }
	if len(copies) != len(move.Volumes) || slices.ContainsFunc(copies, stale) {
		return taken, nil
	}
	return slices.MinFunc(copies, func(a, b swarm.StandbyInfo) int { return a.Taken.Compare(b.Taken) }).Taken, nil
}
