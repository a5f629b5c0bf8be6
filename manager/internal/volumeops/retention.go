package volumeops

import (
	"context"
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

// Expiry returns what Expire would do at the given time.
func (c *Controller) Expiry(ctx context.Context, view *store.View, now time.Time) ownership.Expiry {
	node := func(id swarm.NodeID) swarm.Node { node, _ := view.Node(id); return node }
	return c.state.References(ctx, view).Expire(view.Volumes(), view.Restores(), node, now)
}
