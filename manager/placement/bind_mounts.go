package placement

import (
	"cmp"
	"fmt"
	"slices"
	"sync"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// preferBindMountNode makes a replica with writable bind mounts prefer the node that has their files.
// Unlike a volume, a bind mount does not pin the replica, because the directory may be a network
// share that all nodes mount. Another node checks that before it starts the task, see dataNode.
func preferBindMountNode(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	if !service.WritesFolders() && len(service.DataDirectories()) == 0 {
		return
	}
	tasks := stackView.Tasks
	same := func(t *swarm.Task) bool { return t.Service == w.Service && t.Slot == w.Slot }
	stored := storedDirectories(view, stackView, service)
	home, abandoned := stored.home(service, w.Slot)
	claims := stored.claims.To(service.DataDirectories()...)
	if w.Home = home; task.DataNode != "" && !claims.AbandonedOn(task.DataNode) {
		w.Home = task.DataNode
	}
	needsData := task.DataNode != "" && stored.dataNode(view, service, w.Slot) != "" // the task may have waited since before that ended
	outdated, superseded := claims.Outdated(w.Home), claims.Superseded(&service, w.Slot)
	if needsData || abandoned && hasNodeWithout(view, service, slices.Concat(outdated, superseded)) {
		avoidNodesOf(w, outdated)
	}
	avoidSupersededFiles(w, view, service, superseded)
	for i := range tasks {
		if t := &tasks[i]; same(t) && t.Node == w.Home && holds(t) {
			w.Earlier = append(w.Earlier, t.ID)
		}
	}
}

func avoidNodesOf(w *scheduler.Wanted, claims hostdir.Claims) {
	for _, c := range claims {
		w.Constraints = append(slices.Clone(w.Constraints), "node.id!="+string(c.Node))
	}
}

// avoidSupersededFiles keeps a replica off the files that a user gave up, even if no other node can run it.
func avoidSupersededFiles(w *scheduler.Wanted, view *store.View, service swarm.Service, superseded hostdir.Claims) {
	avoidNodesOf(w, superseded)
	for _, c := range superseded {
		if node, _ := view.Node(c.Node); TakesTasks(node) && service.Fits(&node) && !hasNodeWithout(view, service, superseded) {
			w.Blocked = cmp.Or(w.Blocked, fmt.Sprintf("only %s could run it, and the older files in %s there were abandoned; "+
				"`gitswarm volume adopt` goes back to them", node.Description.Hostname, c.Path))
		}
	}
}

// hasNodeWithout reports whether a service could run on a node that has none of the claims. A user who abandons
// a directory expects an empty one, and not the older files of another node.
func hasNodeWithout(view *store.View, service swarm.Service, claims hostdir.Claims) bool {
	return slices.ContainsFunc(view.Nodes(), func(node swarm.Node) bool {
		return TakesTasks(node) && service.Fits(&node) && !slices.ContainsFunc(claims, func(c hostdir.Claim) bool { return c.Node == node.ID })
	})
}

// pinToWorkTree keeps a replica that mounts a working tree of `gitswarm up` on the host that has it. For a
// new replica that is the oldest node, because `up` works only until a second one joins.
func pinToWorkTree(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service) {
	if !service.Task.MountsWorkTree() || len(view.Nodes()) == 0 {
		return
	}
	oldest := slices.MinFunc(view.Nodes(), func(a, b swarm.Node) int { return a.Joined.Compare(b.Joined) })
	host, _ := view.Node(cmp.Or(replicaNode(stackView, service, w.Slot), oldest.ID))
	if host.ID == "" {
		w.Blocked = cmp.Or(w.Blocked, "it mounts the working tree of a node that was removed; deploy the stack from git")
		return
	}
	w.Constraints = append(slices.Clone(w.Constraints), "node.id=="+string(host.ID))
	if host.Availability == swarm.NodeDrained {
		w.Blocked = cmp.Or(w.Blocked, "it mounts the working tree on "+host.Description.Hostname+", which is drained; activate that node, or deploy the stack from git")
	}
}

// home returns the node that has a replica's host directories, and whether a user has given up their
// files. A replica without a claim stays where it last ran: a directory that is new to it is prepared there.
func (d directories) home(service swarm.Service, slot int) (node swarm.NodeID, abandoned bool) {
	stack := d.stack.Record.Name
	isForeign := func(c hostdir.Claim) bool { return c.Service.Stack() != stack && d.writes(c) } // a stack shares its directories
	claim, found := d.claims.Home(swarm.NewServiceID(stack, service.Name), slot, &service, isForeign)
	if !found {
		return replicaNode(d.stack, service, slot), false
	}
	wanted := func(c hostdir.Claim) bool { return c.Node == claim.Node && !c.Released }
	return claim.Node, !slices.ContainsFunc(d.claims.To(hostdir.Mounts(&service)...), wanted)
}

// dataNode returns the value of Task.DataNode for a new task. It is empty if the replica is meant to
// leave its data: that was abandoned, its node was drained or removed, or the constraints now exclude it.
func (d directories) dataNode(view *store.View, service swarm.Service, slot int) swarm.NodeID {
	id, abandoned := d.home(service, slot)
	home, known := view.Node(id)
	if !known || abandoned || home.Availability == swarm.NodeDrained || !service.Fits(&home) {
		return ""
	}
	return home.ID
}

// setDataNodes fills in the DataNode and DataChange of new tasks. It counts the claims that the same decision records.
func (p *Placer) setDataNodes(view *store.View, stackView reconciler.View, created []swarm.Task) {
	current := sync.OnceValue(func() directories {
		d := p.directories(view, stackView)
		d.claims = d.claims.With(d.claims.Observe(usesOf(view, stackView), d.writes))
		return d
	})
	for i, task := range created {
		if service, _ := ServiceOf(stackView, task); len(service.DataDirectories()) > 0 {
			created[i].DataNode = current().dataNode(view, service, task.Slot)
			created[i].DataChange = current().claims.LastChange(&service, created[i].DataNode)
		}
	}
}

// runNode returns the node on which a cron job or one-off command finds its service's bind mounts. That is
// the node of a replica, or else of an earlier run.
func runNode(claims hostdir.Claims, tasks []swarm.Task, id swarm.ServiceID, service swarm.Service) swarm.NodeID {
	claims = claims.To(hostdir.Mounts(&service)...)
	ofReplica, _ := claims.Of(id, 1).Newest()
	ofRun, _ := claims.Of(id, 0).Newest()
	replicas, runs := swarm.SplitRuns(tasks)
	same := func(t *swarm.Task) bool { return t.Service == id && !t.ForRestore() }
	return cmp.Or(ofReplica.Node, lastRunNode(replicas, same), lastRunNode(runs, same), ofRun.Node)
}

func replicaNode(stackView reconciler.View, service swarm.Service, slot int) swarm.NodeID {
	return lastRunNode(stackView.Tasks, func(t *swarm.Task) bool { return t.Service.Name() == service.Name && t.Slot == slot })
}

// lastRunNode returns the node of the newest matching task that became healthy, or else of the newest
// that started, or "".
func lastRunNode(tasks []swarm.Task, match func(*swarm.Task) bool) swarm.NodeID {
	var started, healthy swarm.Task
	for i := range tasks {
		t := &tasks[i]
		if !match(t) {
			continue
		}
		if !t.Status.Healthy.IsZero() && !t.Created.Before(healthy.Created) {
			healthy = *t
		}
		if !t.Status.Started.IsZero() && !t.Created.Before(started.Created) {
			started = *t
		}
	}
	return cmp.Or(healthy.Node, started.Node)
}
