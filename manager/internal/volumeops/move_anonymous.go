package volumeops

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumes"
	"github.com/gitswarm/gitswarm/swarm"
)

// AnonymousVolumesOn lists the replicas whose anonymous volumes have files on a node, or could not be
// measured. Of those, stuck are the ones that a drain would not move now, each with the reason.
func (c *Controller) AnonymousVolumesOn(ctx context.Context, node swarm.NodeID) (all, stuck []string) {
	view := c.store.View()
	measuring, cancel := context.WithTimeout(ctx, planMeasureTimeout)
	defer cancel()
	movable := placement.MovesLineages(view.Nodes(), node)
	for _, data := range placement.AnonymousDataOn(view, node, c.state.Viewer(ctx, view)) {
		if movable && c.agents.Standby != nil && !state.IsLost(view, node) {
			if size, _, err := c.agents.Standby.MeasureVolume(measuring, node, swarm.LineageVolume(data.Lineage)); err == nil && size == 0 {
				continue
			}
		}
		entry := data.Name() + ": " + data.Mount.Target
		switch all = append(all, entry); {
		case !movable:
			stuck = append(stuck, entry+" (anonymous volume, which cannot move before `gitswarm cluster upgrade`)")
		case data.Stopped:
			stuck = append(stuck, entry+" (anonymous volume, which moves only when the replica is started)")
		}
	}
	return all, stuck
}

// anonymousDataOf returns the anonymous volumes of the replicas that a move takes along.
func (c *Controller) anonymousDataOf(ctx context.Context, view *store.View, move volumes.Move) []placement.AnonymousData {
	return slices.DeleteFunc(placement.AnonymousDataOn(view, move.Node, c.state.Viewer(ctx, view)), func(data placement.AnonymousData) bool {
		mounts := slices.ContainsFunc(data.Volumes, func(id swarm.VolumeID) bool { return slices.Contains(move.Volumes, id) })
		return !mounts || move.Slots != "" && !move.Slots.Has(data.Replica.Slot)
	})
}

func (c *Controller) lineagesOf(ctx context.Context, move volumes.Move) (lineages []swarm.TaskID) {
	for _, data := range c.anonymousDataOf(ctx, c.store.View(), move) {
		lineages = append(lineages, data.Lineage)
	}
	return lineages
}

// checkAnonymousData returns an error if a move would part a replica from its anonymous volumes. The
// destination may be empty.
func (c *Controller) checkAnonymousData(ctx context.Context, view *store.View, move volumes.Move) error {
	nodes := view.Nodes()
	if placement.MovesLineages(nodes, move.Node) && (move.To == "" || placement.MovesLineages(nodes, move.To)) {
		return nil
	}
	if found := c.anonymousDataOf(ctx, view, move); len(found) > 0 {
		return fmt.Errorf("%s would leave its anonymous volume at %s on %s, because a node runs an older build; run `gitswarm cluster upgrade`",
			found[0].Name(), found[0].Mount.Target, state.Hostname(view, move.Node))
	}
	return nil
}
