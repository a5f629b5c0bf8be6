package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/shellwords"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// preferBindMountNode sends a replica with bind mounts to the node that has their files. If that node cannot take
// it, another one may have the same files, as a copy or on a shared disk. That node checks before it starts the
// task, see directories.dataNode.
func preferBindMountNode(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) {
	if !slices.ContainsFunc(service.Task.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountBind }) {
		return
	}
	stored := storedDirectories(view, stackView, service)
	defer stored.awaitHolds(w, view, &service)
	if !service.WritesFolders() && len(stored.needed(&service)) == 0 && len(service.DataDirectories()) == 0 {
		return
	}
	home, abandoned := stored.home(service, w.Slot)
	claims := stored.claims.To(hostdir.Data(&service)...)
	if w.Home = home; task.DataNode != "" && !claims.AbandonedOn(task.DataNode) {
		w.Home = task.DataNode
	}
	needsData := task.DataNode != "" && stored.dataNode(service, w.Slot) != "" // the task may have waited since before that ended
	outdated, superseded := claims.Outdated(w.Home), claims.Superseded(&service, w.Slot)
	if needsData || abandoned && hasNodeWithout(view, service, slices.Concat(outdated, superseded)) {
		avoidNodesOf(w, outdated)
	}
	avoidSupersededFiles(w, view, service, superseded)
	stored.pinToHome(w, &service)
	w.Blocked = cmp.Or(w.Blocked, stored.scattered(&service, w.Slot, w.Home))
	stored.keepTogether(w, &service)
	for i := range stackView.Tasks {
		if t := &stackView.Tasks[i]; t.Service == w.Service && t.Slot == w.Slot && t.Node == w.Home && holds(t) {
			w.Earlier = append(w.Earlier, t.ID)
		}
	}
}

// pinToHome spares a task the attempts on other nodes if the node with its data can take it, or is about to return.
func (d directories) pinToHome(w *scheduler.Wanted, service *swarm.Service) {
	paths, node := d.heldOn(service, w.Home), nodeIn(d.nodes(), w.Home)
	switch {
	case len(paths) == 0 || !service.Fits(&node):
	case TakesTasks(node):
		w.Constraints = append(slices.Clone(w.Constraints), "node.id=="+string(node.ID))
	case node.Availability == swarm.NodeDrained && node.KeepsVolumes:
		w.Blocked = cmp.Or(w.Blocked, fmt.Sprintf("its data is in %s on %s, which is drained", paths[0], hostnameIn(d.nodes(), node.ID)))
	}
}

// awaitHolds blocks a task while a backup or restore needs one of its directories to itself. Home must be set.
func (d directories) awaitHolds(w *scheduler.Wanted, view *store.View, service *swarm.Service) {
	revision := revisionOf(d.stack, service)
	if revision == nil {
		return
	}
	for _, root := range hostdir.Roots(revision.Services) {
		held := func(v swarm.KeptVolume) bool {
			return view.HoldOn(v).Exclusive && (v.Slots == "" || v.Slots.Has(w.Slot) || v.Node == w.Home)
		}
		id := view.ResolveVolume(hostdir.VolumeID(d.stack.Record.Name, root))
		if hostdir.MountsPartOf(&service.Task, root) && slices.ContainsFunc(view.CopiesOf(id), held) {
			w.Blocked = "host directory " + root + " is being backed up or restored"
		}
	}
}

// scattered explains why a replica cannot start if one of its directories was restored to home and another was not.
func (d directories) scattered(service *swarm.Service, slot int, home swarm.NodeID) string {
	if !d.holds(service, home) {
		return ""
	}
	for _, m := range d.needed(service) {
		left, found := d.claims.To(m).Of(swarm.NewServiceID(d.stack.Record.Name, service.Name), slot).Where(hostdir.Claim.HasData).Newest()
		if found && !slices.ContainsFunc(d.claims.To(m), func(c hostdir.Claim) bool { return c.Node == home }) {
			return fmt.Sprintf("host directory %s is on %s, but its other data is on %s. Restore it there, or run `gitswarm volume abandon %s --node %s`",
				left.Path, hostnameIn(d.nodes(), left.Node), hostnameIn(d.nodes(), home), shellwords.Quote(left.Path), left.Node)
		}
	}
	return ""
}

// keepTogether makes the replicas that share a directory follow the first one that is placed. That one goes where
// all of them can run, if there is such a node.
func (d directories) keepTogether(w *scheduler.Wanted, service *swarm.Service) {
	group := sharingServices(d.stack, *service)
	if len(group) == 0 || len(d.shared(service, w.Slot)) == 0 {
		return
	}
	w.Near = string(swarm.NewServiceID(d.stack.Record.Name, group[0].Name))
	if w.Home != "" && d.dataNode(*service, w.Slot) != "" {
		return
	}
	if home := nodeIn(d.nodes(), w.Home); !TakesTasks(home) || !service.Fits(&home) {
		w.Home = ""
	}
	suitsAll := func(node swarm.Node) bool {
		return TakesTasks(node) && !slices.ContainsFunc(group, func(s *swarm.Service) bool { return s.Replicas > 0 && !s.Fits(&node) })
	}
	if !slices.ContainsFunc(d.nodes(), suitsAll) {
		w.Near, w.NearOnly = string(w.Service), service.Replicas > 1 || w.Slot > 1
		return
	}
	w.NearOnly = true
	for _, member := range group {
		if member.Replicas > 0 && member.Name != service.Name {
			w.Constraints = slices.Concat(w.Constraints, member.Constraints)
		}
	}
}

// heldDirectory returns a host directory whose data keeps a replica from leaving a node, or "".
func heldDirectory(view *store.View, stackView reconciler.View, service swarm.Service, task swarm.Task) string {
	return cmp.Or(storedDirectories(view, stackView, service).heldOn(&service, task.Node)...)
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

// setDataNodes fills in the DataNode and DataChange of new tasks. It counts the claims that the same decision records.
func (p *Placer) setDataNodes(view *store.View, stackView reconciler.View, created []swarm.Task) {
	current := sync.OnceValue(func() directories {
		d := p.directories(view, stackView)
		d.claims = d.claims.With(d.claims.Observe(usesOf(view, stackView), d.writes))
		return d
	})
	for i, task := range created {
		if service, _ := ServiceOf(stackView, task); len(hostdir.Needed(revisionOf(stackView, &service), &service)) > 0 {
			created[i].DataNode = current().dataNode(service, task.Slot)
			created[i].DataChange = current().claims.LastChange(&service, created[i].DataNode)
		}
	}
}

// withRunDirectories sends a cron job or one-off command to its service's bind mounts, and returns its Task.DataNode.
func withRunDirectories(w *scheduler.Wanted, view *store.View, stackView reconciler.View, service swarm.Service) swarm.NodeID {
	d := storedDirectories(view, stackView, service)
	defer d.awaitHolds(w, view, &service)
	if service.WritesFolders() || len(d.needed(&service)) > 0 {
		w.Home = runNode(d.claims, view.Tasks(w.Service.Stack()), w.Service, service)
	}
	if !d.holds(&service, w.Home) {
		w.Home = cmp.Or(d.homeOfPeers(&service, 1), w.Home)
	}
	if !d.holds(&service, w.Home) {
		return ""
	}
	d.pinToHome(w, &service)
	return w.Home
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

// LeftBehind returns the replicas that do not run, and have data in a host directory of a node. They will wait for
// it when they start again. The stops argument is the result of MustStop, which lists those that run.
func LeftBehind(view *store.View, node swarm.NodeID, stops []string, read func(swarm.StackName) (reconciler.View, error)) (replicas []string) {
	for _, c := range view.HostDirectories().Where(func(c hostdir.Claim) bool { return c.Node == node }) {
		replica := swarm.Task{Service: c.Service, Slot: c.Slot}
		stackView, err := read(c.Service.Stack())
		if err != nil || slices.ContainsFunc(stops, isStopOf(replica)) {
			continue
		}
		service, _ := stackView.Accepted.Service(c.Service.Name())
		d := storedDirectories(view, stackView, service)
		wanted := c.Slot <= max(service.Replicas, stackView.Record.Scale[service.Name], 1)
		if home, _ := d.home(service, c.Slot); wanted && home == node && d.holds(&service, node) {
			replicas = append(replicas, stopPrefix(replica)+strings.Join(d.heldOn(&service, node), ", "))
		}
	}
	slices.Sort(replicas)
	return slices.Compact(replicas)
}
