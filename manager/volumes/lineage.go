package volumes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Anonymous volumes follow their replica: see swarm.LineageMove. The scheduler has chosen the destination,
// and the reconciler stops the old task. This file copies the files and records the stages.

const (
	lineageRetryTimeout = 2 * time.Minute // for errors that may only mean that a node is going down
	cleanupTimeout      = 30 * time.Second
)

var errOlderNode = errors.New("the node runs an older build; run `gitswarm cluster upgrade`")

// LineageAgents is implemented by Agents that can move anonymous volumes. The methods take the ID from
// swarm.LineageVolume.
type LineageAgents interface {
	Syncer
	MeasureVolume(ctx context.Context, node swarm.NodeID, volume swarm.VolumeID) (size, free int64, err error)
	RemoveStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) error
	// RetireStandby has a node delete the anonymous volumes themselves after swarm.MovedKept.
	RetireStandby(ctx context.Context, node swarm.NodeID, volumes []swarm.VolumeID) error
}

// lineageJob is the goroutine that moves the anonymous volumes of one task.
type lineageJob struct {
	wake   controller.Signal
	cancel context.CancelFunc
}

// stepLineages keeps one job running for each task that waits for its anonymous volumes.
func (m *Mover) stepLineages(ctx context.Context, request controller.Request) (time.Time, error) {
	view := m.Store.View()
	for id, job := range m.lineageJobs {
		if task, _ := view.Task(id); task.AwaitsLineage() {
			job.wake.Notify()
		} else {
			job.cancel()
			delete(m.lineageJobs, id)
		}
	}
	stacks := request.Changes.Stacks
	if request.Changes.Everything {
		stacks = nil
		for _, record := range view.Stacks() {
			stacks = append(stacks, record.Name)
		}
	}
	for _, stack := range stacks {
		for task := range view.EachTask(stack) {
			if task.AwaitsLineage() && m.lineageJobs[task.ID] == nil {
				jobCtx, cancel := context.WithCancel(ctx)
				job := &lineageJob{wake: controller.NewSignal(), cancel: cancel}
				m.lineageJobs[task.ID] = job
				m.done.Go(func() { m.cleanUp(ctx, m.moveLineage(jobCtx, task.ID, job.wake)) })
			}
		}
	}
	return time.Time{}, nil
}

// moveLineage returns the task once it no longer waits for its anonymous volumes, or when ctx is done.
func (m *Mover) moveLineage(ctx context.Context, id swarm.TaskID, wake controller.Signal) swarm.Task {
	var failingSince time.Time
	for {
		view := m.Store.View()
		task, _ := view.Task(id)
		if !task.AwaitsLineage() || ctx.Err() != nil {
			return task
		}
		err, changed := m.advanceLineage(ctx, view, task), wake
		switch {
		case err == nil || ctx.Err() != nil || errors.Is(err, store.ErrStale):
			failingSince = time.Time{}
		case isFinal(err) || !failingSince.IsZero() && time.Since(failingSince) > lineageRetryTimeout:
			m.reject(ctx, view, task, err)
			changed = nil
		case failingSince.IsZero():
			m.Log.Warn("failed to move anonymous volumes; retrying", "task", id, "err", err)
			failingSince, changed = time.Now(), nil
		default:
			changed = nil
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-time.After(pollInterval):
		}
	}
}

// isFinal reports whether a node has refused, as opposed to being unreachable.
func isFinal(err error) bool {
	failed, reported := errors.AsType[*swarm.SyncError](err)
	return errors.Is(err, errOlderNode) || reported && failed.Failure != swarm.SyncDisconnected
}

// advanceLineage takes the next step of a move. It returns nil too if there is nothing to do but wait.
func (m *Mover) advanceLineage(ctx context.Context, view *store.View, task swarm.Task) error {
	progress := *task.LineageMove
	move, users := lineageMove(view, task)
	source, member := view.Node(move.Node)
	destination, _ := view.Node(move.To)
	upgraded := destination.Description.Level >= swarm.ChangeLevel
	switch {
	case m.Lineages == nil:
		return m.skip(ctx, task)
	case destination.State != swarm.NodeReady:
		return nil
	case len(users) == 0 && upgraded: // a volume move or an earlier leader may have sent everything
		taken, err := finalCopy(ctx, m.Lineages, move)
		if err != nil || !taken.IsZero() {
			return m.arrive(ctx, task, move, taken, err)
		}
	}
	switch {
	case !member || source.State == swarm.NodeDown && progress.Size == 0: // like any other loss of a node
		return m.skip(ctx, task, taskEvent(task, "starts without its anonymous volumes, because node "+hostname(view, move.Node)+" was lost"))
	case source.State != swarm.NodeReady, len(users) > 0 && progress.Stage == swarm.LineageCutover:
		return nil
	}

	size, _, err := m.Lineages.MeasureVolume(ctx, move.Node, move.Volumes[0])
	stopping := slices.ContainsFunc(users, func(t swarm.Task) bool { return t.Desired > swarm.DesiredRun })
	startsFirst := task.Desired == swarm.DesiredRun && !stopping
	switch {
	case err != nil:
		return err
	case size == 0 && (len(users) == 0 || startsFirst):
		return m.skip(ctx, task)
	case size == 0: // it may write its first file when it stops, as Redis does
		progress.Stage = swarm.LineageCutover
	case !upgraded:
		return errOlderNode
	case progress.Size == 0:
		progress.Size = size
	case len(users) > 0:
		progress.Stage, err = swarm.LineageCutover, m.precopyLineage(ctx, move)
	default:
		result, err := m.Lineages.SyncVolumes(ctx, move.request(swarm.SyncFinal), nil)
		return m.arrive(ctx, task, move, result.Taken, err)
	}
	if err != nil {
		return err
	}
	return m.record(ctx, task, swarm.Desire{LineageMove: &progress})
}

// lineageMove returns the move of a task's anonymous volumes, and the tasks that still use them. The move
// counts as begun when the last of the others ended.
func lineageMove(view *store.View, task swarm.Task) (move Move, users []swarm.Task) {
	move.Node, move.To, move.Volumes = task.LineageMove.From, task.Node, []swarm.VolumeID{swarm.LineageVolume(task.Lineage)}
	for other := range view.EachTask(task.Service.Stack()) {
		switch uses := other.ID == task.Lineage || other.Lineage == task.Lineage; {
		case !uses || other.Node != move.Node:
		case other.Status.State.Live():
			users = append(users, *other)
		case other.Status.Since.After(move.Began):
			move.Began = other.Status.Since
		}
	}
	return move, users
}

func (m *Mover) precopyLineage(ctx context.Context, move Move) error {
	return m.converge(ctx, func() (swarm.SyncResult, error) {
		return m.Lineages.SyncVolumes(ctx, move.request(swarm.SyncLive), nil)
	})
}

// arrive promotes the final copy, unless making it has failed. It also stops the task, whose container was
// created with new volumes. Its successor gets those that have arrived.
func (m *Mover) arrive(ctx context.Context, task swarm.Task, move Move, taken time.Time, err error) error {
	if err != nil || task.Status.State < swarm.TaskPrepared {
		return err
	}
	if _, err := m.Lineages.PromoteStandby(ctx, move.To, move.Volumes, taken); err != nil {
		return err
	}
	progress, view := *task.LineageMove, m.Store.View()
	progress.Stage = swarm.LineageArrived
	text := fmt.Sprintf("took its anonymous volumes from %s to %s", hostname(view, move.Node), hostname(view, move.To))
	return m.record(ctx, task, swarm.Desire{LineageMove: &progress, Desired: swarm.DesiredStop, Excused: "volume moves"}, taskEvent(task, text))
}

// skip lets a task start with new volumes.
func (m *Mover) skip(ctx context.Context, task swarm.Task, events ...swarm.Event) error {
	progress := *task.LineageMove
	progress.Stage = swarm.LineageSkipped
	return m.record(ctx, task, swarm.Desire{LineageMove: &progress}, events...)
}

func (m *Mover) record(ctx context.Context, task swarm.Task, desire swarm.Desire, events ...swarm.Event) error {
	record, _ := m.Store.View().Stack(task.Service.Stack())
	desire.Task = task.ID
	decision := swarm.Decision{Stack: record.Name, Version: record.Version, Desire: []swarm.Desire{desire}, Events: events}
	_, err := m.Store.Propose(ctx, store.Command{Decide: &store.Decide{Decision: decision}})
	return err
}

// reject fails a task as its node would. The reconciler tries again later, and prefers another node.
func (m *Mover) reject(ctx context.Context, view *store.View, task swarm.Task, cause error) {
	move, _ := lineageMove(view, task)
	status := swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment, Message: fmt.Sprintf(
		"its anonymous volumes stay on %s, because they could not be copied to %s: %s",
		hostname(view, move.Node), hostname(view, move.To), withHostnames(view, move, cause.Error()))}
	report := store.ReportStatus{Tasks: []store.TaskReport{{Task: task.ID, Status: status}}}
	if _, err := m.Store.Propose(ctx, store.Command{ReportStatus: &report}); err != nil && ctx.Err() == nil {
		m.Log.Warn("failed to record that anonymous volumes did not move", "task", task.ID, "err", err)
	}
}

// cleanUp frees the space that a move has taken. If it fails, the source deletes its files when their tasks
// leave the history, and the destination its copy in the next sweep of standby copies.
func (m *Mover) cleanUp(ctx context.Context, task swarm.Task) {
	if task.LineageMove == nil || m.Lineages == nil || ctx.Err() != nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, cleanupTimeout)
	defer cancel()
	volumes := []swarm.VolumeID{swarm.LineageVolume(task.Lineage)}
	var err error
	switch {
	case task.LineageMove.Stage == swarm.LineageArrived:
		err = errors.Join(m.Lineages.RetireStandby(ctx, task.LineageMove.From, volumes), m.Lineages.RemoveStandby(ctx, task.Node, volumes))
	case task.Status.State == swarm.TaskRejected && task.LineageMove.Size > 0:
		err = m.Lineages.RemoveStandby(ctx, task.Node, volumes)
	}
	if err != nil {
		m.Log.Warn("failed to clean up after moving anonymous volumes", "task", task.ID, "err", err)
	}
}

func taskEvent(task swarm.Task, text string) swarm.Event {
	return swarm.Event{
		Kind: "task", Stack: task.Service.Stack(), Service: task.Service.Name(), Task: task.ID, Node: task.Node,
		Text: swarm.SlotName(task.Service.Name(), task.Slot) + " " + text,
	}
}

// sendLineages copies the anonymous volumes of the replicas that a volume move takes along, so that a failure
// leaves those replicas where they are. The copies are promoted once the replicas have new tasks.
func (m *Mover) sendLineages(ctx context.Context, move Move, final bool) error {
	if m.Lineages == nil {
		return nil
	}
	for _, lineage := range m.LineagesOf(ctx, move) {
		own := Move{Node: move.Node, Volumes: []swarm.VolumeID{swarm.LineageVolume(lineage)}, VolumeMove: move.VolumeMove}
		size, _, err := m.Lineages.MeasureVolume(ctx, own.Node, own.Volumes[0])
		switch {
		case err != nil || size == 0:
		case final:
			_, err = m.Lineages.SyncVolumes(ctx, own.request(swarm.SyncFinal), nil)
		default:
			err = m.precopyLineage(ctx, own)
		}
		if err != nil {
			return fmt.Errorf("copy anonymous volumes: %w", err)
		}
	}
	return nil
}
