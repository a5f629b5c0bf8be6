package volumeops

import (
	"context"
	"errors"
	"slices"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/internal/spread"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A replica that moves with its volume does not come back when its node is activated. A drain therefore
// keeps it apart from its peers, and leaves it on its node rather than make them share one.

var errGathers = errors.New("every other node that could take it has one of its peers")

// drainPeers is where the replicas that a move affects are, with their peers, once the other moves are done.
type drainPeers []peerSet

type peerSet struct {
	*spread.Layout      // without the replicas that move
	group          bool // see quorum.SpreadSet
	before         int  // replicas on the source node before the drain
	moving         int
}

// gathers reports whether the destination would have more members of a group than the source had.
func (p drainPeers) gathers(to swarm.NodeID) bool {
	return slices.ContainsFunc(p, func(set peerSet) bool { return set.group && set.On(to)+set.moving > set.before })
}

// compare orders destinations by spread.
func (p drainPeers) compare(a, b *swarm.Node) int {
	for _, set := range p {
		if order := set.Compare(a, b); order != 0 {
			return order
		}
	}
	return 0
}

// peersOf locates the peers of the services of a move, given the moves that were planned before it.
func (c *Controller) peersOf(ctx context.Context, view *store.View, move drainMove, earlier []drainMove) (peers drainPeers, err error) {
	for _, task := range move.tasks {
		stackView, _, err := c.state.ViewStack(ctx, view, task.Service.Stack())
		if err != nil {
			return nil, err
		}
		stack := stackView.Accepted
		service, found := stack.Service(task.Service.Name())
		if !found {
			stack = stackView.Healthy
			service, _ = stack.Service(task.Service.Name())
		}
		if stack == nil {
			continue
		}
		set := quorum.SpreadSetOf(stack, &service)
		peer := peerSet{Layout: spread.NewLayout(set.Keys, set.Group), group: set.Group}
		for _, name := range set.Services {
			member, _ := stack.Service(name)
			for _, at := range replicaHomes(view, stackView, member) {
				if at.Node == move.from {
					peer.before++
				}
				if move.takes(at) {
					peer.moving++
					continue
				}
				to := at.Node
				if other := slices.IndexFunc(earlier, func(e drainMove) bool { return e.err == nil && e.takes(at) }); other >= 0 {
					to = earlier[other].to
				} else if view.HoldOn(at).Operation == ownership.Move && at.Move.Slots == "" {
					to = at.Move.To
				}
				if node, known := view.Node(to); known {
					peer.Add(&node, 1)
				}
			}
		}
		if peer.moving > 0 {
			peers = append(peers, peer)
		}
	}
	return peers, nil
}

func (d drainMove) takes(v swarm.KeptVolume) bool {
	return v.Node == d.from && slices.Contains(d.volumes, v.ID)
}

// meetsCopy reports whether a node has, or is going to get, another replica's copy of one of the volumes.
func (d drainMove) meetsCopy(view *store.View, node swarm.NodeID, earlier []drainMove) bool {
	moves := func(id swarm.VolumeID) bool { return slices.Contains(d.volumes, id) }
	return slices.ContainsFunc(view.VolumesOn(node), func(v swarm.KeptVolume) bool { return v.Current() && moves(v.ID) }) ||
		slices.ContainsFunc(earlier, func(e drainMove) bool { return e.to == node && slices.ContainsFunc(e.volumes, moves) })
}

// replicaHomes returns one record for each replica of a service: a copy that has its data, or else one
// with only the node of its task.
func replicaHomes(view *store.View, stackView reconciler.View, service swarm.Service) (homes []swarm.KeptVolume) {
	var kept []swarm.KeptVolume
	if ids := placement.MountedVolumes(stackView.Record.Name, service); len(ids) > 0 {
		kept, _ = placement.VolumesNamed(view, ids[0])
	}
	seen := make(map[int]bool)
	for _, task := range stackView.Tasks {
		if task.Service.Name() != service.Name || seen[task.Slot] || task.Node == "" || !task.Status.State.Live() || task.Desired > swarm.DesiredRun {
			continue
		}
		home := swarm.KeptVolume{Node: task.Node}
		if at := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == task.Node }); at >= 0 {
			home = kept[at]
		}
		seen[task.Slot], homes = true, append(homes, home)
	}
	wanted, _ := stackView.Record.ReplicasOf(&service)
	for slot := 1; len(homes) < max(wanted, 1) && slot <= max(wanted, 1); slot++ { // stopped, or waiting for its copy
		at := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Slots.Has(slot) || v.Slots == "" && len(kept) == 1 })
		if at >= 0 && !seen[slot] {
			homes = append(homes, kept[at])
		}
	}
	return homes
}
