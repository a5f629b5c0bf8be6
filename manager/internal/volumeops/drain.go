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

// DrainKeepingVolumes drains a node, and makes the replicas that have data in anonymous volumes wait for it.
func (c *Controller) DrainKeepingVolumes(ctx context.Context, node swarm.NodeID, by string) error {
	drained := swarm.Node{ID: node, Availability: swarm.NodeDrained, KeepsVolumes: c.canKeepVolumes(node)}
	return c.state.Propose(ctx, store.Command{By: cmp.Or(by, "an operator"), PutNode: &drained})
}

// PlanKeptVolumes adds the replicas that DrainKeepingVolumes would stop to those from MustStop.
func (c *Controller) PlanKeptVolumes(ctx context.Context, node swarm.NodeID, stops []string) []string {
	if !c.canKeepVolumes(node) {
		return stops
	}
	view := c.store.View()
	return placement.WithWaitingReplicas(view, node, stops, c.state.Viewer(ctx, view))
}

// canKeepVolumes reports whether a replica that waits for a node gets its anonymous volumes back. With an
// older agent or manager it would not, so it keeps running there: see AnonymousVolumesOn.
func (c *Controller) canKeepVolumes(id swarm.NodeID) bool {
	node, _ := c.store.View().Node(id)
	return node.Description.Level >= swarm.ComposeLevel && c.store.Speaks(swarm.ComposeLevel)
}

// KeepRunning lists the replicas in stops, from MustStop, that a drain would leave running.
func (c *Controller) KeepRunning(ctx context.Context, node swarm.NodeID, stops []string) []string {
	view := c.store.View()
	return placement.KeepRunning(view, node, stops, c.state.Viewer(ctx, view))
}

// LeftBehind lists the replicas that would start without their folders if a node were drained.
// Those in stops, from MustStop, start on none.
func (c *Controller) LeftBehind(ctx context.Context, node swarm.NodeID, stops []string) []string {
	view := c.store.View()
	return placement.LeftBehind(view, node, stops, c.state.Viewer(ctx, view))
}
