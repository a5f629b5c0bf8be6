package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// MoveReplica starts moving a replica whose data is only in anonymous volumes. One with named volumes moves
// with those, see MoveSlot.
func (m *Manager) MoveReplica(ctx context.Context, replica swarm.Replica, to swarm.NodeID, by string) error {
	err := store.ErrStale
	for errors.Is(err, store.ErrStale) {
		err = m.withStack(ctx, replica.Service.Stack(), func(view *store.View, stackView reconciler.View) error {
			task, err := reconciler.Successor(stackView, m.store.Now(), replica, to)
			if err != nil {
				return err
			}
			if err := checkReplicaMove(view, stackView, task); err != nil {
				return err
			}
			decide := store.Decide{Decision: swarm.Decision{Stack: stackView.Record.Name, Version: stackView.Record.Version, Create: []swarm.Task{task}}}
			m.placer.Assign(view, stackView, &decide)
			if placed := decide.Decision.Create[0]; placed.Status.State != swarm.TaskAssigned {
				return fmt.Errorf("node %s cannot run it: %s", state.Hostname(view, to), placed.Status.Message)
			}
			return m.propose(ctx, store.Command{By: by, At: m.store.Now(), Decide: &decide})
		})
	}
	if err != nil {
		return fmt.Errorf("move %s.%d: %w", replica.Service, replica.Slot, err)
	}
	return nil
}

// checkReplicaMove returns an error unless all of a replica's data can follow it to the node of its next task.
func checkReplicaMove(view *store.View, stackView reconciler.View, next swarm.Task) error {
	service, _ := placement.ServiceOf(stackView, next)
	current, _ := view.Task(next.Replaces)
	from, _ := view.Node(current.Node)
	_, hasData := service.AnonymousData()
	tiedSidecar := slices.IndexFunc(stackView.Accepted.Services, func(other swarm.Service) bool {
		return other.Task.Beside() == service.Name && (other.WritesFolders() || len(placement.MountedVolumes(next.Service.Stack(), other)) > 0)
	})
	switch nodes := view.Nodes(); {
	case !hasData || len(placement.MountedVolumes(next.Service.Stack(), service)) > 0:
		return errors.New("it is neither a volume nor a replica that has one; `gitswarm volume ls` lists both")
	case service.WritesFolders():
		return errors.New("it also writes to bind mounts, whose data would stay on its node")
	case tiedSidecar >= 0:
		return fmt.Errorf("%s shares its namespaces and has other data on its node; move both with `gitswarm node drain %s`",
			stackView.Accepted.Services[tiedSidecar].Name, state.Hostname(view, from.ID))
	case from.State != swarm.NodeReady:
		return fmt.Errorf("its node %s is %s; start it", state.Hostname(view, from.ID), from.State)
	case !placement.MovesLineages(nodes, from.ID) || !placement.MovesLineages(nodes, next.Node):
		return errors.New("a node runs an older build that cannot move anonymous volumes; run `gitswarm cluster upgrade`")
	}
	return nil
}

// StopReplicaMove cancels a move of MoveReplica, unless the anonymous volumes have arrived.
func (m *Manager) StopReplicaMove(ctx context.Context, replica swarm.Replica, by string) error {
	return m.withStack(ctx, replica.Service.Stack(), func(_ *store.View, stackView reconciler.View) error {
		at := slices.IndexFunc(stackView.Tasks, func(t swarm.Task) bool { return t.Replica() == replica && t.AwaitsLineage() })
		if at < 0 {
			return fmt.Errorf("cancel move of %s.%d: no move is in progress; run `gitswarm ps %[1]s` to see where it is", replica.Service, replica.Slot)
		}
		task := stackView.Tasks[at]
		// With LineageMove, the store ignores the request if the volumes have arrived meanwhile.
		stop := swarm.Desire{Task: task.ID, Desired: swarm.DesiredStop, Excused: "move canceled", LineageMove: task.LineageMove}
		decision := swarm.Decision{Stack: stackView.Record.Name, Version: stackView.Record.Version, Desire: []swarm.Desire{stop}}
		return m.propose(ctx, store.Command{By: by, Decide: &store.Decide{Decision: decision}})
	})
}
