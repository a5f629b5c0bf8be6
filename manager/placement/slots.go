package placement

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/volumeslots"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A copy of a volume belongs to the slots in KeptVolume.Slots. A slot is recorded when its task is
// placed. Tasks that were placed below swarm.ReplicaLevel are recorded by AdoptSlots.

// usableVolumes returns the copies of a volume that a task may use. If there are none, it creates its own.
//   - A replica returns to the copy that has its slot.
//   - A new replica takes a copy that belongs to no slot.
//   - If the volume is shared, a new replica uses the existing copies. So does a job.
func usableVolumes(stackView reconciler.View, service swarm.Service, task swarm.Task, id swarm.VolumeID, kept, dropped []swarm.KeptVolume) []swarm.KeptVolume {
	owned := ownsVolume(stackView, id)
	if own := copiesOfSlot(kept, task.Slot); len(own) == 1 && owned {
		return own
	}
	kept = withAdoptedSlots(stackView, kept, dropped, volumeUsers(stackView)[id])
	usable := copiesOfSlot(kept, task.Slot)
	switch {
	case !owned: // the slots are those of another stack
		usable = kept
	case len(usable) > 0: // an older release may have separated two services' replicas of one slot
	case service.Mode.Job() || isShared(stackView, service, id):
		usable = kept
	default:
		usable = slices.DeleteFunc(kept, func(v swarm.KeptVolume) bool { return v.Slots != "" })
	}
	if at := successor(usable, dropped, lastUser(stackView, task, id).Node); at >= 0 {
		return usable[at : at+1]
	}
	if task.Slot > 1 || len(usable) < 2 {
		return usable
	}
	if first := copiesOfSlot(usable, 1); len(first) > 0 {
		usable = first
	}
	return oldest(usable)
}

// lastUser is lastTask without the tasks of a revision that does not mount the volume.
func lastUser(stackView reconciler.View, task swarm.Task, id swarm.VolumeID) swarm.Task {
	var users []swarm.Task
	for _, t := range stackView.Tasks {
		if t.Service != task.Service || t.Slot != task.Slot {
			continue
		}
		if service, known := ServiceOf(stackView, t); !known || slices.Contains(MountedVolumes(stackView.Record.Name, service), id) {
			users = append(users, t)
		}
	}
	if last := lastTask(users, task); last.Node != "" {
		return last
	}
	return lastTask(stackView.Tasks, task)
}

func copiesOfSlot(copies []swarm.KeptVolume, slot int) []swarm.KeptVolume {
	return slices.DeleteFunc(slices.Clone(copies), func(v swarm.KeptVolume) bool { return !v.Slots.Has(slot) })
}

// oldest returns the copies with the oldest data. Unlike the record, the stamp survives restores.
func oldest(copies []swarm.KeptVolume) []swarm.KeptVolume {
	byAge := func(a, b swarm.KeptVolume) int {
		return cmp.Or(a.Stamp.Created, a.Created).Compare(cmp.Or(b.Stamp.Created, b.Created))
	}
	first := slices.MinFunc(copies, byAge)
	return slices.DeleteFunc(copies, func(v swarm.KeptVolume) bool { return byAge(v, first) > 0 })
}

// idleCopies returns the copies on whose nodes a new replica would start on the data of a replica that does
// not run. Lower slots are filled first, so they count only if each replica needs its own node: one of them may
// be stopped, as for a backup.
func idleCopies(stackView reconciler.View, task swarm.Task, kept []swarm.KeptVolume, ownNode bool) []swarm.KeptVolume {
	return slices.DeleteFunc(slices.Clone(kept), func(v swarm.KeptVolume) bool {
		inUse := func(t swarm.Task) bool {
			leaves := ownNode && t.Desired > swarm.DesiredRun // the scheduler no longer counts it
			return t.Service == task.Service && t.Node == v.Node && t.Status.State.Live() && !leaves
		}
		return v.Slots == "" || v.Slots.First() <= task.Slot && !ownNode || slices.ContainsFunc(stackView.Tasks, inUse)
	})
}

// avoidIdleCopies makes a new replica try the nodes of idle copies last. One that needs a node of its own never
// starts on another replica's data, and waits if no other node is left.
func avoidIdleCopies(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, id swarm.VolumeID, kept, idle []swarm.KeptVolume) {
	for _, v := range idle {
		w.Failing = append(w.Failing, v.Node)
	}
	if len(idle) == 0 || !needsOwnNode(w, service, id) {
		return
	}
	for _, v := range idle {
		w.Constraints = append(slices.Clone(w.Constraints), "node.id!="+string(v.Node))
	}
	if hasFreeNode(view, service, kept) {
		return
	}
	reason := "every node that could run it has the data of another replica. Add or activate a node"
	wanted := volumeslots.Wanted(stackView.Record, service, stackView.Tasks)
	for _, v := range idle { // a replica that only waits for its node needs its data
		if host, known := view.Node(v.Node); known && !v.Slots.Overlaps(wanted) {
			reason = fmt.Sprintf("%[1]s has the data of a replica that was scaled away. Add a node, or delete that data with `gitswarm volume rm %[2]s --node %[1]s`",
				host.Description.Hostname, view.VolumeName(id).Shown())
			break
		}
	}
	w.Blocked = cmp.Or(w.Blocked, reason)
}

// awaitNodeOfMember holds a replica without data if its only possible node is that of a replica which is being
// scaled away, because that one's data would stay on the node. In a quorum group, it could not even stop.
func awaitNodeOfMember(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, id swarm.VolumeID, kept []swarm.KeptVolume) {
	replicas, _ := stackView.Record.ReplicasOf(&service)
	at := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Slots != "" && v.Slots.First() > max(replicas, w.Slot) })
	if at < 0 || !needsOwnNode(w, service, id) || hasFreeNode(view, service, kept) {
		return
	}
	obstacle := "whose data stays there when it is scaled away"
	if service.Quorum != "" {
		obstacle = "which cannot leave its quorum group while this one is missing"
	}
	if host, known := view.Node(kept[at].Node); known {
		w.Blocked = cmp.Or(w.Blocked, fmt.Sprintf("%[1]s has replica %[2]s, %[4]s. "+
			"Add a node, or stop the stack and delete the data of replica %[2]s with `gitswarm volume rm %[3]s --node %[1]s`",
			host.Description.Hostname, kept[at].Slots, view.VolumeName(id).Shown(), obstacle))
	}
}

// needsOwnNode reports whether a replica can share neither a node nor a copy of the volume with another.
func needsOwnNode(w *scheduler.Wanted, service swarm.Service, id swarm.VolumeID) bool {
	return w.MaxPerNode == 1 && volumeslots.Directories(id, w.Service.Stack(), []swarm.Service{service}, "1") == nil
}

// hasFreeNode reports whether a service could run on a node that has none of the copies.
func hasFreeNode(view *store.View, service swarm.Service, kept []swarm.KeptVolume) bool {
	return slices.ContainsFunc(view.Nodes(), func(node swarm.Node) bool {
		return TakesTasks(node) && service.Fits(&node) && !slices.ContainsFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == node.ID })
	})
}

// AdoptSlots returns the records that give a stack's volumes the slots that only its tasks imply so far.
// They must be written no later than a decision that forgets tasks.
func (p *Placer) AdoptSlots(view *store.View, stackView reconciler.View) (records []swarm.KeptVolume) {
	users := volumeUsers(stackView)
	if len(users) == 0 || !p.store.Speaks(swarm.ReplicaLevel) {
		return nil
	}
	for _, id := range slices.Sorted(maps.Keys(users)) {
		kept, dropped := VolumesNamed(view, id)
		for i, v := range withAdoptedSlots(stackView, kept, dropped, users[id]) {
			if v.Slots = v.Slots.Without(kept[i].Slots); v.Slots != "" {
				records = append(records, v)
			}
		}
	}
	return records
}

// isSoleSurvivor reports whether a task is the only replica of its service and has the only copy, but not
// slot 1. Older releases left such replicas after scaling down. Their slot is not recorded, because the
// service comes back from zero replicas as slot 1 and must find its data.
func isSoleSurvivor(stackView reconciler.View, task swarm.Task, kept []swarm.KeptVolume) bool {
	service, _ := stackView.Accepted.Service(task.Service.Name())
	return task.Slot > 1 && len(kept) == 1 && kept[0].Slots == "" && service.Replicas <= 1 && stackView.Record.Scale[service.Name] <= 1 &&
		!slices.ContainsFunc(stackView.Tasks, func(t swarm.Task) bool {
			return t.Service == task.Service && t.Slot != task.Slot && t.Run == nil && t.Status.State.Live()
		})
}

// withAdoptedSlots returns the copies with the slots that their users imply. A live task has the copy on
// its node. A slot without any copy has the one that its newest task used. A recorded slot stays where it
// is: a task on a lost node remains live after a restore has given its slot to another copy. A copy with recorded
// slots gains none from a task that was stopped: that task's copy may have been abandoned, and replaced by this one.
func withAdoptedSlots(stackView reconciler.View, records, dropped []swarm.KeptVolume, users []swarm.Task) []swarm.KeptVolume {
	kept := slices.Clone(records)
	if len(users) == 1 && isSoleSurvivor(stackView, users[0], kept) {
		return kept
	}
	recorded := volumeslots.Recorded(kept)
	for _, task := range users {
		has := func(v swarm.KeptVolume) bool { return v.Slots.Has(task.Slot) }
		at := successor(kept, dropped, task.Node)
		if at < 0 || has(kept[at]) || recorded.Has(task.Slot) {
			continue
		}
		_, mounts := ServiceOf(stackView, task) // a task of a superseded rollout may use another volume
		uses := mounts && task.Status.State.Live() && task.Node == kept[at].Node
		if records[at].Slots != "" && (!uses || task.Desired >= swarm.DesiredStop) {
			continue
		}
		if uses || !slices.ContainsFunc(kept, has) {
			kept[at].Slots = kept[at].Slots.With(task.Slot)
		}
	}
	return kept
}

// successor returns the index of the copy that is on a node, or has moved or failed over from it, or -1.
func successor(kept, dropped []swarm.KeptVolume, node swarm.NodeID) int {
	if at := slices.IndexFunc(kept, func(v swarm.KeptVolume) bool { return v.Node == node }); at >= 0 || node == "" {
		return at
	}
	return slices.IndexFunc(kept, func(v swarm.KeptVolume) bool {
		return v.Failover.From == node || slices.ContainsFunc(dropped, func(old swarm.KeptVolume) bool {
			return old.Node == node && old.Moved() && old.Stamp.UID == v.Stamp.UID && (old.Stamp.UID != "" || old.Move.To == v.Node)
		})
	})
}

// volumeUsers returns, for each of a stack's own volumes, the newest placed task of each replica that
// mounts it. Live tasks come first.
func volumeUsers(stackView reconciler.View) map[swarm.VolumeID][]swarm.Task {
	mounted := make(map[swarm.ServiceID][]swarm.VolumeID)
	for _, stack := range stacksOf(stackView) {
		for i := range stack.Services {
			for _, id := range MountedVolumes(stackView.Record.Name, stack.Services[i]) {
				service := swarm.NewServiceID(stackView.Record.Name, swarm.DeclaredService(stack.Services[i].Name))
				if ownsVolume(stackView, id) && !slices.Contains(mounted[service], id) {
					mounted[service] = append(mounted[service], id)
				}
			}
		}
	}
	if len(mounted) == 0 {
		return nil
	}
	newest := make(map[swarm.Replica]*swarm.Task)
	for i := range stackView.Tasks {
		t := &stackView.Tasks[i]
		if t.Slot == 0 || t.Run != nil || t.Job || t.Node == "" || mounted[t.Service] == nil {
			continue
		}
		if last := newest[t.Replica()]; last == nil || !t.Created.Before(last.Created) {
			newest[t.Replica()] = t
		}
	}
	users := make(map[swarm.VolumeID][]swarm.Task)
	for _, t := range slices.SortedFunc(maps.Values(newest), func(a, b *swarm.Task) int {
		return cmp.Or(number(b.Status.State.Live())-number(a.Status.State.Live()), cmp.Compare(a.Service, b.Service), a.Slot-b.Slot)
	}) {
		ids := mounted[t.Service]
		if service, found := ServiceOf(stackView, *t); found { // its own revision may mount fewer
			own := MountedVolumes(stackView.Record.Name, withPreStartVolumes(stackView, service))
			ids = slices.DeleteFunc(own, func(id swarm.VolumeID) bool { return !slices.Contains(ids, id) })
		}
		for _, id := range ids {
			users[id] = append(users[id], *t)
		}
	}
	return users
}
