package manager

import (
	"context"
	"errors"
	"fmt"

	"github.com/gitswarm/gitswarm/manager/internal/staging"
	"github.com/gitswarm/gitswarm/manager/internal/volumeops"
	"github.com/gitswarm/gitswarm/manager/runs"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

var _ staging.Tasks = (*Manager)(nil)

// This file schedules the tasks of restores and drills on behalf of package volumebackup.

// PlaceRestore returns the node for a restore of a volume that service mounts.
func (m *Manager) PlaceRestore(ctx context.Context, r swarm.Restore, service swarm.Service) (node swarm.NodeID, err error) {
	err = m.withStack(ctx, r.Service.Stack(), func(view *store.View, stackView reconciler.View) error {
		node, err = m.placer.PlaceRestore(view, stackView, service, r)
		return err
	})
	return node, err
}

// PullImage pulls a service's image on a node. A backup target may stand in for the registry.
func (m *Manager) PullImage(ctx context.Context, node swarm.NodeID, service swarm.Service) error {
	return m.pullImage(ctx, node, service)
}

func (s *clusterState) pullImage(ctx context.Context, node swarm.NodeID, service swarm.Service) error {
	err := s.volumes.PullImage(ctx, node, service)
	if errors.Is(err, volumeops.ErrNoMoves) {
		return nil // the node pulls the image when it starts a task
	}
	if err != nil && s.images.RestorePulled(ctx, node, service.Task.Image, service.Task.Manifest) == nil {
		return s.volumes.PullImage(ctx, node, service)
	}
	return err
}

// StartRestoreTask starts service on the staged copy of a restore; see runs.RestoreSpec.
func (m *Manager) StartRestoreTask(ctx context.Context, r swarm.Restore, service swarm.Service, idle bool) (id swarm.TaskID, err error) {
	task := swarm.Task{
		ID: swarm.TaskID(fmt.Sprintf("%s.run.%s", r.Service, randomHex(4))), Service: r.Service, Node: r.To, Job: true, Desired: swarm.DesiredRun,
		Slot: r.Slots.First(), Run: &swarm.Run{Of: service.Spec, By: "restore", Restore: r.Key()},
	}
	if r.Staging.Drill {
		task.Run.By, service.Reservations = "restore drill", swarm.Resources{}
	}
	spec := runs.RestoreSpec(task.ID, service, r, idle)
	if task.Spec, err = m.put(ctx, spec); err != nil {
		return "", err
	}
	service.Task.Networks = spec.Networks
	for err = store.ErrStale; errors.Is(err, store.ErrStale); {
		err = m.withStack(ctx, r.Service.Stack(), func(view *store.View, stackView reconciler.View) error {
			decide := store.Decide{Decision: swarm.Decision{Stack: r.Service.Stack(), Version: stackView.Record.Version}}
			task.Revision = status.Target(stackView.Record).Revision
			if err := m.placer.AssignRun(view, stackView, service, &task, &decide); err != nil {
				return err
			}
			decide.Decision.Create = []swarm.Task{task}
			return m.propose(ctx, store.Command{At: m.store.Now(), Decide: &decide})
		})
	}
	return task.ID, err
}

// withStack calls place with the current view of a stack, while it holds the allocation lock.
func (m *Manager) withStack(ctx context.Context, name swarm.StackName, place func(*store.View, reconciler.View) error) error {
	m.allocating.Lock()
	defer m.allocating.Unlock()
	view := m.store.View()
	stackView, found, err := m.viewStack(ctx, view, name)
	switch {
	case err != nil:
		return err
	case !found || stackView.Record.Removing:
		return errNoStack
	}
	return place(view, stackView)
}
