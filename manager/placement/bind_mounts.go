package placement

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// preferBindMountNode makes a replica with writable bind mounts prefer the node where it last ran.
// Unlike a volume, a bind mount does not pin the replica, because the directory may be a network
// share that all nodes mount. Another node checks that before it starts the task, see dataNode.
func preferBindMountNode(w *scheduler.Wanted, stackView reconciler.View, service swarm.Service) {
	if !service.WritesFolders() && len(service.DataDirectories()) == 0 {
		return
	}
	tasks := stackView.Tasks
	same := func(t *swarm.Task) bool { return t.Service == w.Service && t.Slot == w.Slot }
	w.Home = homeNode(stackView, service, w.Slot)
	for i := range tasks {
		if t := &tasks[i]; same(t) && t.Node == w.Home && holds(t) {
			w.Earlier = append(w.Earlier, t.ID)
		}
	}
}

// pinToWorkTree keeps a replica that mounts a working tree of `gitswarm up` on the host that has it. For a
// new replica that is the oldest node, because `up` works only until a second one joins.
func pinToWorkTree(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service) {
	if !service.Task.MountsWorkTree() || len(view.Nodes()) == 0 {
		return
	}
	oldest := slices.MinFunc(view.Nodes(), func(a, b swarm.Node) int { return a.Joined.Compare(b.Joined) })
	host, _ := view.Node(cmp.Or(homeNode(stackView, service, w.Slot), oldest.ID))
	if host.ID == "" {
		w.Blocked = cmp.Or(w.Blocked, "it mounts the working tree of a node that was removed; deploy the stack from git")
		return
	}
	w.Constraints = append(slices.Clone(w.Constraints), "node.id=="+string(host.ID))
	if host.Availability == swarm.NodeDrained {
		w.Blocked = cmp.Or(w.Blocked, "it mounts the working tree on "+host.Description.Hostname+", which is drained; activate that node, or deploy the stack from git")
	}
}

// homeNode returns the node where a replica last ran with its host directories. A revision without them, as
// before a rollback, may have run elsewhere. A replica that has never run takes the node of the service that
// wrote its data directory, which it may be the new name of.
func homeNode(stackView reconciler.View, service swarm.Service, slot int) swarm.NodeID {
	isReplica := func(t *swarm.Task) bool { return t.Service.Name() == service.Name && t.Slot == slot }
	folders, directories := service.WrittenFolders(), service.DataDirectories()
	mayHaveWritten := func(t *swarm.Task) bool {
		former, known := ServiceOf(stackView, *t)
		return !known || slices.ContainsFunc(former.WrittenFolders(), func(path string) bool { return slices.Contains(folders, path) })
	}
	own := lastRunNode(stackView.Tasks, isReplica)
	served := func(t swarm.Task) bool { return isReplica(&t) && t.Spec == service.Spec && !t.Status.Healthy.IsZero() }
	if len(folders) > 0 && slices.ContainsFunc(stackView.Tasks, served) {
		own = lastRunNode(stackView.Tasks, func(t *swarm.Task) bool { return isReplica(t) && mayHaveWritten(t) })
	}
	if own != "" || len(directories) == 0 {
		return own
	}
	return lastRunNode(stackView.Tasks, func(t *swarm.Task) bool {
		former, _ := ServiceOf(stackView, *t)
		return slices.ContainsFunc(former.DataDirectories(), func(m swarm.Mount) bool {
			return slices.ContainsFunc(directories, func(own swarm.Mount) bool { return own.Source == m.Source })
		})
	})
}

// dataNode returns the value of Task.DataNode for a new task. It is empty if the replica is meant to
// leave its node: that was drained or removed, or the service's constraints now exclude it.
func dataNode(view *store.View, stackView reconciler.View, task swarm.Task) swarm.NodeID {
	service, _ := ServiceOf(stackView, task)
	if len(service.DataDirectories()) == 0 {
		return ""
	}
	home, known := view.Node(homeNode(stackView, service, task.Slot))
	if !known || home.Availability == swarm.NodeDrained || !service.Fits(&home) {
		return ""
	}
	return home.ID
}

// bindMountNode returns the node that has a service's bind mount data. That is the node where a
// replica last ran. For a service without replicas, such as a cron job, it is the node of the last
// run.
func bindMountNode(tasks []swarm.Task, service swarm.ServiceID) swarm.NodeID {
	replicas, runs := swarm.SplitRuns(tasks)
	same := func(t *swarm.Task) bool { return t.Service == service && !t.ForRestore() }
	return cmp.Or(lastRunNode(replicas, same), lastRunNode(runs, same))
}

// lastRunNode returns the node of the newest matching task that became healthy. If none became
// healthy, it uses the newest that started. If none started, the history may be filled with tasks that
// other nodes refused, and these remember the node. Otherwise it returns "".
func lastRunNode(tasks []swarm.Task, match func(*swarm.Task) bool) swarm.NodeID {
	var started, healthy, refused swarm.Task
	for i := range tasks {
		t := &tasks[i]
		if !match(t) {
			continue
		}
		if t.DataNode != "" && !t.Created.Before(refused.Created) {
			refused = *t
		}
		if !t.Status.Healthy.IsZero() && !t.Created.Before(healthy.Created) {
			healthy = *t
		}
		if !t.Status.Started.IsZero() && !t.Created.Before(started.Created) {
			started = *t
		}
	}
	return cmp.Or(healthy.Node, started.Node, refused.DataNode)
}
