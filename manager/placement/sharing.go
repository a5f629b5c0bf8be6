package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/copies"
	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Containers that share a volume under Compose share it here, so they run on its node. Database servers are the
// opposite: they never run where they would open the same files.

// isShared reports whether a new replica must use an existing copy of one of its stack's volumes, as the other
// replicas or other services do. Members of a quorum group, and replicas with a directory each, share nothing.
func isShared(stackView reconciler.View, service swarm.Service, id swarm.VolumeID) bool {
	if isImplicit(stackView.Record.Name, service, id) {
		return false
	}
	others, whole := false, false
	for _, stack := range stacksOf(stackView) {
		for _, other := range stack.Services {
			if !slices.Contains(MountedVolumes(stackView.Record.Name, other), id) {
				continue
			}
			if other.Quorum != "" && other.Replicas > 1 {
				return false
			}
			others = others || swarm.DeclaredService(other.Name) != service.Name
			whole = whole || !MountsBySlot(stackView.Record.Name, other, id)
		}
	}
	return whole && (others || singlewriter.SharesVolumes(&service))
}

// MountsBySlot reports whether each replica of a service mounts only its own directory of a volume.
func MountsBySlot(stack swarm.StackName, service swarm.Service, id swarm.VolumeID) bool {
	return !slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool {
		return m.Kind == swarm.MountVolume && swarm.NewVolumeID(stack, m.Source) == id && !strings.Contains(m.Subpath, ".Task.Slot")
	})
}

// shareCopy adjusts the usable copies of a shared volume for a replica that has none yet. It also returns the task
// whose previous container decides where the volume is created, which is the same for all that share it.
func shareCopy(
	w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task, id swarm.VolumeID, usable []swarm.KeptVolume,
) (_ []swarm.KeptVolume, creator swarm.Task) {
	if task.Slot == 0 || len(copiesOfSlot(usable, task.Slot)) > 0 || !singlewriter.SharesVolumes(&service) || !isShared(stackView, service, id) {
		return usable, task
	}
	if home := separateNode(view, stackView, service, task.Slot); home != "" && isOnlyUser(stackView, service, id) {
		return slices.DeleteFunc(slices.Clone(usable), func(v swarm.KeptVolume) bool { return v.Node != home }), task
	}

	replicas, _ := stackView.Record.ReplicasOf(&service)
	if len(usable) == 0 {
		if w.Together = replicas; task.Slot > 1 { // it must not start empty while the first replica waits for the data
			first := scheduler.Wanted{Slot: 1}
			pinToData(&first, view, stackView, service, id, nil)
			w.Blocked = cmp.Or(w.Blocked, first.Blocked)
		}
		task.Slot = 1
		return nil, task
	}
	if awaitsOwnCopy(view, stackView, id, task.Slot) {
		return nil, task
	}
	if first := copiesOfSlot(usable, 1); len(first) > 0 && isOnlyUser(stackView, service, id) {
		return first, task
	}
	return usable, task
}

// separateNode returns the node of a replica that has a separate copy of a volume which replicas now share, or "".
func separateNode(view *store.View, stackView reconciler.View, service swarm.Service, slot int) swarm.NodeID {
	for _, id := range MountedVolumes(stackView.Record.Name, service) {
		kept, _ := VolumesNamed(view, id)
		if own := copiesOfSlot(kept, slot); len(kept) > 1 && len(own) > 0 {
			return own[0].Node
		}
	}
	return ""
}

// awaitsOwnCopy reports whether a replica had a separate copy of a volume, which can still be restored or found.
func awaitsOwnCopy(view *store.View, stackView reconciler.View, id swarm.VolumeID, slot int) bool {
	state := view.DataStateAmong(id, stackView.Nodes)
	list := copies.Of(id, state)
	return slices.ContainsFunc(slices.Concat(list.Awaiting(slot, state), list.Unclaimed(state.Records)), func(c copies.Copy) bool {
		continued := func(v swarm.KeptVolume) bool {
			return v.Current() && (v.Slots.Overlaps(c.Slots) || v.Stamp.UID == c.Stamp.UID)
		}
		return c.Slots.Has(slot) && !c.Slots.Has(1) && !slices.ContainsFunc(state.Records, continued)
	})
}

// isOnlyUser reports whether no other service mounts a volume of the service.
func isOnlyUser(stackView reconciler.View, service swarm.Service, id swarm.VolumeID) bool {
	return ownsVolume(stackView, id) && !slices.ContainsFunc(stacksOf(stackView), func(stack *swarm.Stack) bool {
		return slices.ContainsFunc(stack.Services, func(other swarm.Service) bool {
			return swarm.DeclaredService(other.Name) != service.Name && slices.Contains(MountedVolumes(stackView.Record.Name, other), id)
		})
	})
}

// maxPerNode returns how many replicas of a service one node may run, or 0 for any number.
func maxPerNode(stackView reconciler.View, service swarm.Service) int {
	if replicas, _ := stackView.Record.ReplicasOf(&service); replicas > 1 && singlewriter.NeedsOwnNode(&service) {
		return 1
	}
	return service.MaxPerNode
}

// blockSecondServer holds a database server for as long as it could only start on the files of another.
func blockSecondServer(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service) {
	followFormerServer(w, stackView, service)
	if w.MaxPerNode == service.MaxPerNode || len(w.Volumes) > 0 {
		return
	}
	fitting := 0
	for i := range stackView.Nodes {
		fitting += number(service.Fits(&stackView.Nodes[i]))
	}
	if w.Slot > fitting && fitting > 0 {
		w.Blocked = cmp.Or(w.Blocked, "on each node, it would open the database files of another replica. "+
			"Add a node, or give each replica a directory of its own with {{.Task.Slot}} in the volume's name")
	}
}

// followFormerServer handles a database whose files are on a network share while an earlier server may still have
// them open. It waits for a node that is down, which may only be cut off from the managers and still reach the
// share. It joins the server of another service on its node, which holds it back until that one has stopped.
func followFormerServer(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service) {
	name := stackView.Record.Name
	remote := slices.DeleteFunc(dbserver.FilesOf(name, &service), func(f dbserver.Files) bool { return !f.Remote() })
	if service.Mode.PerNode() || len(remote) == 0 {
		return
	}
	for _, t := range stackView.Tasks {
		if t.Node == "" || !t.Status.State.Live() {
			continue
		}
		other, _ := restartsAs(stackView, t)
		files, same := dbserver.Common(remote, dbserver.FilesOf(name, &other))
		predecessor := t.Service == w.Service && t.Slot == w.Slot
		rival := t.Service != w.Service && same && !files.Varies("Task") && !files.Varies("Service") && areRivals(&service, &other)
		switch node := nodeIn(stackView.Nodes, t.Node); {
		case node.State == swarm.NodeDown && (predecessor || rival):
			w.Blocked = cmp.Or(w.Blocked, fmt.Sprintf("its database is on a network share, and may still be open on %s, which is down. %s",
				hostnameIn(stackView.Nodes, t.Node), startOrRemove(t.Node)))
		case rival && TakesTasks(node) && service.Fits(&node):
			w.Constraints = append(slices.Clone(w.Constraints), "node.id=="+string(t.Node))
		}
	}
}

func areRivals(a, b *swarm.Service) bool {
	first, _ := dbserver.Of(a)
	second, _ := dbserver.Of(b)
	return first.Rivals(second)
}
