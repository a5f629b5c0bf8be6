package volumeops

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Expire deletes the volumes whose retention period has ended, unless something refers to them.
func (c *Controller) Expire(ctx context.Context, view *store.View) error {
	expiry := c.Expiry(ctx, view, c.store.Now())
	if len(expiry.Keep) > 0 && c.store.Speaks(swarm.OwnershipLevel) {
		if err := c.state.Propose(ctx, store.Command{KeepVolumes: expiry.Keep}); err != nil {
			return err
		}
	}
	if len(expiry.Delete) > 0 {
		if err := c.state.Propose(ctx, store.Command{DropVolumes: expiry.Delete}); err != nil {
			return err
		}
	}
	return c.forgetOnRemovedNodes(ctx, "")
}

// MakeRoom sets aside the copies that moves have left, if their nodes may be needed for a replica without a volume.
func (c *Controller) MakeRoom(ctx context.Context) error {
	view := c.store.View()
	node := func(id swarm.NodeID) swarm.Node { node, _ := view.Node(id); return node }
	var blocking []swarm.KeptVolume
	for _, v := range view.MovedVolumes() {
		if home := node(v.Node); home.State != swarm.NodeReady || home.AwaitsVolumeReport() || view.HoldOn(v).Active() {
			continue
		}
		if v.Aside = true; ownership.MayBlockReplica(v, view.CopiesOf(v.ID), c.replicasOf(ctx, view, v.ID), node, c.store.Now()) {
			blocking = append(blocking, v)
		}
	}
	if len(blocking) == 0 {
		return nil
	}
	return c.state.Propose(ctx, store.Command{DropVolumes: blocking})
}

// replicasOf returns the highest number of replicas among the services of a volume's own stack that mount it.
func (c *Controller) replicasOf(ctx context.Context, view *store.View, id swarm.VolumeID) (most int) {
	record, _ := view.Stack(view.VolumeOwner(id))
	stack, err := c.state.Content(ctx, record.Accepted.Content)
	if err != nil || stack == nil {
		return 0
	}
	for _, service := range stack.Services {
		replicated := service.Mode == swarm.Replicated && service.Schedule.Line == ""
		if replicated && slices.Contains(ownership.Mounted(record.Name, service.Task), id) {
			replicas, _ := record.ReplicasOf(&service)
			most = max(most, replicas)
		}
	}
	return most
}

// Expiry returns what Expire would do at the given time.
func (c *Controller) Expiry(ctx context.Context, view *store.View, now time.Time) ownership.Expiry {
	node := func(id swarm.NodeID) swarm.Node { node, _ := view.Node(id); return node }
	return c.state.References(ctx, view).Expire(view.Volumes(), view.Restores(), node, now)
}
