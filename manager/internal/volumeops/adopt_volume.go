package volumeops

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/internal/state"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// AdoptVolume makes the files found on the given node the volume's data, even if the cluster
// expected different files or has no record of them. If this releases a copy on another node,
// AdoptVolume returns that node.
func (c *Controller) AdoptVolume(ctx context.Context, id swarm.VolumeID, node swarm.NodeID, by string) (swarm.NodeID, error) {
	displaced, err := c.displacedBy(c.store.View(), id, node)
	if err == nil {
		err = c.state.Propose(ctx, store.Command{By: by, AdoptVolume: &store.AdoptVolume{Volume: id, Node: node, Instead: displaced}})
	}
	if err == nil && displaced != "" {
		err = c.forgetOnRemovedNodes(ctx, by)
	}
	if err != nil {
		return "", fmt.Errorf("adopt volume %s: %w", c.store.View().VolumeName(id).Shown(), err)
	}
	return displaced, nil
}

// displacedBy returns the node whose copy of the volume would be released by an adoption. Only a
// copy that is faulty or on a lost node can be released.
func (c *Controller) displacedBy(view *store.View, id swarm.VolumeID, node swarm.NodeID) (swarm.NodeID, error) {
	kept, former := placement.VolumesNamed(view, id)
	if slices.ContainsFunc(former, func(v swarm.KeptVolume) bool { return v.Node == node && !v.Dropped.IsZero() }) && !state.IsLost(view, node) {
		return "", fmt.Errorf("node %s is deleting the volume's files", state.Hostname(view, node))
	}
	files, found := copies.Of(id, view.DataState(id)).OfKind(copies.Live, copies.Found, copies.Moved).Where(func(c copies.Copy) bool {
		return c.Node == node && c.Reachable && c.Record.Fault != swarm.VolumeMissing
	}).Newest()
	if !found {
		return "", fmt.Errorf("node %s reports no files for this volume; run `gitswarm volume ls` to see which nodes do", state.Hostname(view, node))
	}
	kept = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { // the copies of other replicas stay
		return v.Node != node && v.Slots != "" && files.Slots != "" && !v.Slots.Overlaps(files.Slots)
	})
	for _, v := range kept {
		if view.HoldOn(v).Operation == ownership.Failover { // an adoption overtakes it, and loses no writes
			continue
		}
		if err := checkNotHeld(view, v); err != nil {
			return "", err
		}
	}
	if own := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == node }); own >= 0 {
		if kept[own].Fault == "" {
			return "", fmt.Errorf("the volume already uses the files on %s", state.Hostname(view, node))
		}
		return "", nil
	}
	unusable := slices.DeleteFunc(slices.Clone(kept), func(v swarm.KeptVolume) bool { return v.Fault == "" && !state.IsLost(view, v.Node) })
	switch {
	case len(kept) == 0:
		return "", nil
	case len(unusable) == 0:
		return "", fmt.Errorf("the volume's data on %s is intact; to set it aside and use these files, run `gitswarm volume restore %s %s --node %s`",
			state.Hostname(view, kept[0].Node), view.VolumeName(id).Shown(), files.ID, state.Hostname(view, node))
	case len(unusable) > 1:
		return "", errors.New("several nodes have lost a volume with this name; run `gitswarm volume abandon --node` for all but one of them first")
	}
	if user := c.state.UserOf(view, unusable[0]); user != "" && !state.IsLost(view, unusable[0].Node) {
		return "", fmt.Errorf("%s is still running on %s; run `gitswarm stop %s` first", user, state.Hostname(view, unusable[0].Node), stackOf(view, user))
	}
	return unusable[0].Node, nil
}
