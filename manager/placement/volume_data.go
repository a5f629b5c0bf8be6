package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// pinToData pins a task to the node that has a volume's data, or blocks the task if that data
// cannot be used or has to be restored first. It returns false if the volume can start empty. The
// usable argument lists the live copies that this task may use.
func pinToData(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, id swarm.VolumeID, usable []swarm.KeptVolume) bool {
	nodes, name := stackView.Nodes, view.VolumeName(id)
	if len(usable) > 0 {
		intact := slices.DeleteFunc(slices.Clone(usable), func(v swarm.KeptVolume) bool { return v.Fault != "" })
		if w.Volumes = append(w.Volumes, intact...); len(intact) == 0 {
			w.Blocked = fmt.Sprintf("volume %s on %s %s", name.Shown(), hostnameIn(nodes, usable[0].Node), usable[0].Fault.Describe())
		} else if len(intact) == 1 {
			w.Blocked = cmp.Or(w.Blocked, foundElsewhere(view, nodes, intact[0]))
		}
		w.Blocked = cmp.Or(w.Blocked, unconfirmed(view, nodes, intact))
		return true
	}

	state := view.DataStateAmong(id, nodes)
	list := copies.Of(id, state)
	found := list.Unclaimed(state.Records)
	if own := found.Where(func(c copies.Copy) bool { return c.Slots.Has(w.Slot) }); len(own) > 0 {
		found = own
	} else if w.Slot > 0 && !service.Mode.Job() && !isShared(stackView, service, id) && ownsVolume(stackView, id) {
		found = found.Where(func(c copies.Copy) bool { return c.Slots == "" })
	}
	slices.SortFunc(found, func(a, b copies.Copy) int { return cmp.Compare(a.Node, b.Node) })
	switch {
	case len(found) > 1 && service.Replicas <= 1:
		var names []string
		for _, c := range found {
			names = append(names, hostnameIn(nodes, c.Node))
		}
		w.Blocked = fmt.Sprintf("nodes %s each have a copy of volume %s. To choose one, run `gitswarm volume restore %[2]s found --node NODE`", strings.Join(names, " and "), name.Shown())
	case len(found) == 1 && !found[0].Reachable:
		w.Blocked = fmt.Sprintf("volume %s is on %s, which is down. %s", name.Shown(), hostnameIn(nodes, found[0].Node), startOrRemove(found[0].Node))
	case len(found) > 0:
		for _, c := range found {
			w.Volumes = append(w.Volumes, c.Record)
		}
	case stackView.Record.Preview != nil: // its data is disposable
		preview, _ := view.PreviewEnvironment(stackView.Record.Preview.Source, stackView.Record.Preview.Name)
		if hasOwn := slices.ContainsFunc(state.Records, swarm.KeptVolume.Current); !preview.Awaits(id, hasOwn) {
			return false
		}
		w.Blocked = "volume " + name.Shown() + " waits for its data"
	default:
		reason := awaitedData(list, state, name, w.Slot)
		if _, deployed := stackView.Healthy.Service(service.Name); deployed && isRecordedOnWrite(stackView.Record.Name, service, id) {
			reason = awaitedRestore(list.Awaiting(w.Slot, state), name) // a restored state would know of a write, so no node is awaited
		}
		w.Blocked = cmp.Or(w.Blocked, reason)
		return reason != ""
	}
	return true
}

// awaitedData explains why a slot without data cannot start empty, or returns "".
func awaitedData(list copies.List, state copies.State, name swarm.VolumeID, slot int) string {
	recorded := slices.ContainsFunc(state.Records, func(v swarm.KeptVolume) bool {
		return v.Mount == nil && (v.Slots == "" || slot == 0 || v.Slots.Has(slot))
	})
	if reason := AwaitedNode(state.Nodes, name); reason != "" && !recorded {
		return reason
	}
	return awaitedRestore(list.Awaiting(slot, state), name)
}

// awaitedRestore returns why the given copies hold a task, or "" if there are none. It names none of them,
// so that it stays the same while backups come and go.
func awaitedRestore(awaiting copies.List, name swarm.VolumeID) string {
	if len(awaiting) == 0 {
		return ""
	}
	return fmt.Sprintf("volume %[1]s has no data, but a copy of it exists. Run `gitswarm volume restore %[1]s`, "+
		"or `gitswarm volume abandon %[1]s` to start with an EMPTY volume", name.Shown())
}

// blockUntilRestored holds a global service whose volume is on no node. Once any node has it, others start empty.
func blockUntilRestored(w *scheduler.Wanted, view *store.View, stackView reconciler.View, id swarm.VolumeID, kept []swarm.KeptVolume) {
	if len(kept) == 0 && stackView.Record.Preview == nil {
		state := view.DataStateAmong(id, stackView.Nodes)
		w.Blocked = cmp.Or(w.Blocked, awaitedRestore(copies.Of(id, state).Awaiting(0, state), view.VolumeName(id)))
	}
}

// UncreatedVolumes returns the volumes that a stack's accepted revision mounts and that no node has.
func UncreatedVolumes(view *store.View, stackView reconciler.View) (ids []swarm.VolumeID) {
	for _, service := range stackView.Accepted.Services {
		if slices.ContainsFunc(stackView.Tasks, func(t swarm.Task) bool { return t.Service.Name() == service.Name && t.Status.Writes.Examined }) {
			service.Task = service.Task.WithoutImplicitVolumes() // it runs on them already
		}
		for _, id := range MountedVolumes(stackView.Record.Name, service) {
			if slices.Contains(ids, id) || !ownsVolume(stackView, id) || slices.ContainsFunc(view.CopiesOf(id), swarm.KeptVolume.Current) {
				continue
			}
			if state := view.DataStateAmong(id, stackView.Nodes); len(copies.Of(id, state).Unclaimed(state.Records)) == 0 {
				ids = append(ids, id)
			}
		}
	}
	return ids
}

// foundElsewhere handles a volume whose node is lost but whose files are on another node. This
// happens, for example, when a host leaves and rejoins under a new ID. It returns a message that
// explains how to use the files, or "" in any other case.
func foundElsewhere(view *store.View, nodes []swarm.Node, volume swarm.KeptVolume) string {
	if home := nodeIn(nodes, volume.Node); home.ID != "" && home.State != swarm.NodeDown {
		return ""
	}
	for _, found := range copies.Of(volume.ID, view.DataStateAmong(volume.ID, nodes)).OfKind(copies.Found).Usable() {
		if found.Stamp.Satisfies(volume.Stamp) {
			return fmt.Sprintf("the node of volume %[1]s is lost, but %[2]s has its files. To use them, run `gitswarm volume restore %[1]s found --node %[3]s`",
				view.VolumeName(volume.ID).Shown(), hostnameIn(nodes, found.Node), found.Node) // by ID: the lost node may have the same hostname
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
