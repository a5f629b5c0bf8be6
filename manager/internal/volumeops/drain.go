package volumeops

import (
	"cmp"
	"context"

	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// MustStop lists the replicas that would stop if a node were drained, each with
// the reason.
func (c *Controller) MustStop(ctx context.Context, node swarm.NodeID) []string {
	view := c.store.View()
	return c.state.Placer.MustStop(view, node, c.state.Viewer(ctx, view))
}

// DrainKeepingVolumes drains a node without moving its volumes, so that their replicas wait for it.
func (c *Controller) DrainKeepingVolumes(ctx context.Context, node swarm.NodeID, by string) error {
	drained := swarm.Node{ID: node, Availability: swarm.NodeDrained, KeepsVolumes: true}
	return c.state.Propose(ctx, store.Command{By: cmp.Or(by, "an operator"), PutNode: &drained})
}

// KeepRunning lists the replicas in stops, from MustStop, that a drain would leave running.
func (c *Controller) KeepRunning(ctx context.Context, node swarm.NodeID, stops []string) []string {
	view := c.store.View()
	return placement.KeepRunning(view, node, stops, c.state.Viewer(ctx, view))
}

// LeftBehind lists the replicas that do not run, and would wait for their host directories on a node.
func (c *Controller) LeftBehind(ctx context.Context, node swarm.NodeID, stops []string) []string {
	view := c.store.View()
	return placement.LeftBehind(view, node, stops, c.state.Viewer(ctx, view))
}
