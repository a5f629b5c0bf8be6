package placement

import (
	"cmp"
	"errors"
	"slices"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// PlaceRestore returns the node for a restore: one on which the services that use the volume can
// run afterwards. If r.To is set, it only checks that node. A drill prefers r.Node, but can run on
// any node that suits the service.
func (p *Placer) PlaceRestore(view *store.View, stackView reconciler.View, service swarm.Service, r swarm.Restore) (swarm.NodeID, error) {
	wanted := scheduler.Wanted{Service: r.Service, Node: r.To, Platforms: service.Image.Platforms, Constraints: restoreConstraints(stackView, service, r.To)}
	for _, node := range view.Nodes() {
		if node.Description.Level < swarm.RecoveryLevel {
			wanted.Constraints = append(wanted.Constraints, "node.id!="+string(node.ID))
		}
	}
	stackView.Accepted = hostdir.AsVolumes(stackView.Accepted, view.ResolveVolume)
	stackView.Healthy = hostdir.AsVolumes(stackView.Healthy, view.ResolveVolume)
	if r.Staging.Drill {
		wanted.Home = r.Node
	} else {
		if r.To == "" || r.To != r.Node { // on its own node, the service has its resources already
			wanted.Reservations, wanted.HostPorts = service.Reservations, service.Task.HostPorts
		}
		withRestoredVolume(&wanted, view, stackView, service, r)
	}
	placement := p.occupancy.place([]scheduler.Wanted{wanted}, nil)[0]
	if placement.Node == "" {
		return "", errors.New(placement.Why)
	}
	return placement.Node, nil
}

// withRestoredVolume adds what the services that share the volume need of its node: their
// constraints, and the nodes on which their other volumes are or are being restored. If those are
// lost, it prefers their standby node, so that they can still fail over.
func withRestoredVolume(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, r swarm.Restore) {
	volume := r.Volume
	current, former := VolumesNamed(view, volume)
	w.Dropped = slices.DeleteFunc(former, func(v swarm.KeptVolume) bool {
		return v.Dropped.IsZero() && (len(current) > 0 || r.Staging.Copy != "") // the switch sets aside a copy that a move left
	})
	for _, member := range linkedServices(stackView, service, shareVolume) {
		w.Constraints = append(w.Constraints, restoreConstraints(stackView, *member, r.To)...)
		for _, id := range MountedVolumes(stackView.Record.Name, member.ReplicaWith(stackView.Record.Name, volume)) {
			kept, _ := VolumesNamed(view, id)
			for _, v := range kept {
				switch node := cmp.Or(restoringOn(view, v), v.Node); {
				case id == volume, r.Slots != "" && v.Slots != "" && !v.Slots.Overlaps(r.Slots):
				case nodeIn(stackView.Nodes, node).State == swarm.NodeReady:
					w.Volumes = append(w.Volumes, swarm.KeptVolume{ID: id, Node: node})
				case w.Node == "":
					w.Home = cmp.Or(standbyNode(view, stackView.Nodes, v), w.Home)
				}
			}
		}
	}
}

// standbyNode returns the node that has a standby copy of v, or "".
func standbyNode(view *store.View, nodes []swarm.Node, v swarm.KeptVolume) swarm.NodeID {
	standby, _ := copies.Of(v.ID, view.DataStateAmong(v.ID, nodes)).OfKind(copies.Standby).OfSlots(v.Slots).Newest()
	return standby.Node
}

// restoringOn returns the node to which a restore in progress takes a copy, or "".
func restoringOn(view *store.View, v swarm.KeptVolume) swarm.NodeID {
	if r, restoring := view.Restoring(v.ID); restoring && r.Phase <= swarm.RestoreSwitching && (r.Slots == "" || r.Slots.Overlaps(v.Slots)) {
		return r.To
	}
	return ""
}
