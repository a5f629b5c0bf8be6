package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// pinToData pins a task to the node that has a volume's data, or blocks the task if that data
// cannot be used. It returns false if no data exists, in which case the volume can start empty. The
// records argument lists all recorded copies of the volume, and usable lists those that this task
// may use.
func pinToData(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service, id swarm.VolumeID, usable, records []swarm.KeptVolume) bool {
	nodes, name := stackView.Nodes, ownership.Names(w.VolumeNames).Of(id)
	if len(usable) > 0 {
		intact := slices.DeleteFunc(slices.Clone(usable), func(v swarm.KeptVolume) bool { return v.Fault != "" })
		if w.Volumes = append(w.Volumes, intact...); len(intact) == 0 {
			w.Blocked = fmt.Sprintf("volume %s on %s %s", name.Shown(), hostnameIn(nodes, usable[0].Node), usable[0].Fault.Describe())
		} else if len(intact) == 1 {
			w.Blocked = cmp.Or(w.Blocked, foundElsewhere(nodes, name, intact[0], records))
		}
		return true
	}

	found := slices.DeleteFunc(swarm.UnrecordedCopies(id, nodes, records), func(v swarm.KeptVolume) bool {
		return slices.ContainsFunc(records, func(r swarm.KeptVolume) bool { return r.Stamp.UID == v.Stamp.UID }) // a cloned disk
	})
	if own := copiesOfSlot(found, w.Slot); len(own) > 0 {
		found = own
	} else if w.Slot > 0 && !service.Mode.Job() && !isShared(stackView, service, id) && ownsVolume(stackView, id) {
		found = slices.DeleteFunc(found, func(v swarm.KeptVolume) bool { return v.Slots != "" })
	}
	known := slices.ContainsFunc(records, func(v swarm.KeptVolume) bool { return v.Slots == "" || w.Slot == 0 || v.Slots.Has(w.Slot) })
	switch {
	case len(found) > 1 && service.Replicas <= 1:
		var names []string
		for _, v := range found {
			names = append(names, hostnameIn(nodes, v.Node))
		}
		w.Blocked = fmt.Sprintf("nodes %s each have a copy of volume %s. To choose one, run `gitswarm volume adopt %[2]s --node NODE`", strings.Join(names, " and "), name.Shown())
	case len(found) == 1 && nodeIn(nodes, found[0].Node).State == swarm.NodeDown:
		w.Blocked = fmt.Sprintf("volume %s is on %s, which is down. %s", name.Shown(), hostnameIn(nodes, found[0].Node), startOrRemove(found[0].Node))
	case len(found) > 0:
		w.Volumes = append(w.Volumes, found...)
	case known || stackView.Record.Preview != nil:
		return false
	default:
		reason := AwaitedNode(nodes, name)
		w.Blocked = cmp.Or(w.Blocked, reason)
		return reason != ""
	}
	return true
}

// foundElsewhere handles a volume whose node is lost but whose files are on another node. This
// happens, for example, when a host leaves and rejoins under a new ID. It returns a message that
// explains how to adopt the files, or "" in any other case.
func foundElsewhere(nodes []swarm.Node, name swarm.VolumeID, volume swarm.KeptVolume, records []swarm.KeptVolume) string {
	if home := nodeIn(nodes, volume.Node); home.ID != "" && home.State != swarm.NodeDown {
		return ""
	}
	for _, found := range swarm.UnrecordedCopies(volume.ID, nodes, records) {
		if found.Stamp.Satisfies(volume.Stamp) && nodeIn(nodes, found.Node).State == swarm.NodeReady {
			return fmt.Sprintf("the node of volume %[1]s is lost, but %[2]s has its files. To use them, run `gitswarm volume adopt %[1]s --node %[3]s`",
				name.Shown(), hostnameIn(nodes, found.Node), found.Node) // by ID: the lost node may have the same hostname
		}
	}
	return ""
}

// AwaitedNode explains why an unknown volume cannot be created empty yet. After a cluster restore,
// its data may be on a node that has not reconnected. AwaitedNode returns "" if there is no such
// node.
func AwaitedNode(nodes []swarm.Node, id swarm.VolumeID) string {
	for i := range nodes {
		if node := &nodes[i]; node.AwaitsVolumeReport() {
			return fmt.Sprintf("volume %s may be on %s, which has not connected since the cluster was restored. %s", id.Shown(), hostnameIn(nodes, node.ID), startOrRemove(node.ID))
		}
	}
	return ""
}

// startOrRemove returns the remedy for a lost node. It uses the node ID, because a reinstalled node
// has the same hostname as the lost one.
func startOrRemove(node swarm.NodeID) string {
	return "Start the node, or run `gitswarm node rm --force " + string(node) + "` if it is permanently lost"
}

func nodeIn(nodes []swarm.Node, id swarm.NodeID) swarm.Node {
	idx, found := slices.BinarySearchFunc(nodes, id, func(n swarm.Node, id swarm.NodeID) int { return cmp.Compare(n.ID, id) })
	if !found {
		return swarm.Node{}
	}
	return nodes[idx]
}

func hostnameIn(nodes []swarm.Node, id swarm.NodeID) string {
	return cmp.Or(nodeIn(nodes, id).Description.Hostname, string(id))
}
