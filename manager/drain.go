package manager

import (
	"cmp"
	"context"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// MustStop lists the replicas that would stop if a node were drained, each with
// the reason.
func (m *Manager) MustStop(ctx context.Context, node swarm.NodeID) []string {
	view := m.store.View()
	return m.placer.MustStop(view, node, m.viewer(ctx, view))
}

// DrainKeepingVolumes drains a node, and makes the replicas that have data in anonymous volumes wait for it.
func (m *Manager) DrainKeepingVolumes(ctx context.Context, node swarm.NodeID, by string) error {
	drained := swarm.Node{ID: node, Availability: swarm.NodeDrained, KeepsVolumes: m.canKeepVolumes(node)}
	return m.propose(ctx, store.Command{By: cmp.Or(by, "an operator"), PutNode: &drained})
}

// PlanKeptVolumes adds the replicas that DrainKeepingVolumes would stop to those from MustStop.
func (m *Manager) PlanKeptVolumes(ctx context.Context, node swarm.NodeID, stops []string) []string {
	if !m.canKeepVolumes(node) {
		return stops
	}
	view := m.store.View()
	return placement.WithWaitingReplicas(view, node, stops, m.viewer(ctx, view))
}

// canKeepVolumes reports whether a replica that waits for a node gets its anonymous volumes back. With an
// older agent or manager it would not, so it moves, and LeftBehind names the loss.
func (m *Manager) canKeepVolumes(id swarm.NodeID) bool {
	node, _ := m.store.View().Node(id)
	return node.Description.Level >= swarm.ComposeLevel && m.store.Speaks(swarm.ComposeLevel)
}

// LeftBehind lists the replicas that would start without their folders if a node were drained.
// Those in stops, from MustStop, start on none.
func (m *Manager) LeftBehind(ctx context.Context, node swarm.NodeID, stops []string) []string {
	view := m.store.View()
	return placement.LeftBehind(view, node, stops, m.viewer(ctx, view))
}

func (s *clusterState) viewer(ctx context.Context, view *store.View) func(swarm.StackName) (reconciler.View, error) {
	return func(name swarm.StackName) (reconciler.View, error) {
		stackView, _, err := s.viewStack(ctx, view, name)
		return stackView, err
	}
}
