package placement

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestReplicaReturnsToNodeWithItsBindMounts(t *testing.T) {
	const gib = 1 << 30
	at := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	ran := func(id swarm.TaskID, node swarm.NodeID, minute int, state swarm.TaskState) swarm.Task {
		began := at.Add(time.Duration(minute) * time.Minute)
		task := swarm.Task{ID: id, Service: "shop/db", Slot: 1, Spec: "v1", Node: node, Created: began, Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: state}}
		if state != swarm.TaskRejected {
			task.Status.Started, task.Status.Healthy = began, began
		}
		return task
	}
	old := []swarm.Task{ran("old", "n1", 0, swarm.TaskHealthy)}
	bind := swarm.Mount{Kind: swarm.MountBind, Source: "/srv/pg", Target: "/data"}
	readOnly := bind
	readOnly.ReadOnly = true
	workTree := readOnly
	workTree.WorkTree = true
	drain := func(n *swarm.Node) { n.Availability = swarm.NodeDrained }

	for _, c := range []struct {
		name       string
		tasks      []swarm.Task
		mount      swarm.Mount
		by         string // user who changes n1; empty for the node's own report
		change     func(*swarm.Node)
		startFirst bool  // the old task runs until the new one is healthy
		memory     int64 // reservation in GiB; each node has 4
		want       swarm.NodeID
	}{
		{name: "returns to previous node despite its load", tasks: old, mount: bind, want: "n1"},
		{name: "returns during start-first update", tasks: old, mount: bind, startFirst: true, want: "n1"},
		{name: "waits if both tasks do not fit", tasks: old, mount: bind, startFirst: true, memory: 3, want: ""},
		{name: "returns during stop-first update", tasks: old, mount: bind, memory: 3, want: "n1"},
		{name: "ignores node that rejected it", tasks: []swarm.Task{ran("old", "n1", 0, swarm.TaskFailed), ran("no", "n2", 1, swarm.TaskRejected)}, mount: bind, want: "n1"},
		{name: "no preference for read-only mount", tasks: old, mount: readOnly, want: "n2"},
		{name: "no preference if it never ran", mount: bind, want: "n2"},
		{name: "leaves node that is down", tasks: old, mount: bind, change: func(n *swarm.Node) { n.State = swarm.NodeDown }, want: "n2"},
		{name: "leaves drained node", tasks: old, mount: bind, by: "ana", change: drain, want: "n2"},
		{name: "starts on the first node, which has the working tree", mount: workTree, want: "n1"},
		{name: "waits for drained node with its working tree", tasks: old, mount: workTree, by: "ana", change: drain, want: ""},
		{name: "waits for node that has not reported", tasks: old, mount: bind, change: func(n *swarm.Node) { n.State = swarm.NodeUnknown }, want: ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDepot(t)
			placer := New(Config{Store: d.store, Claims: func(*store.View, swarm.Task) *swarm.Claims { return nil }})
			for _, id := range []swarm.NodeID{"n1", "n2"} {
				node := swarm.Node{ID: id, State: swarm.NodeReady, Availability: swarm.NodeActive, Description: swarm.NodeDescription{Resources: swarm.Resources{Memory: 4 * gib}}}
				d.propose(store.Command{PutNode: &node})
			}
			d.accept("shop", "blog")
			needs := swarm.Resources{Memory: c.memory * gib}
			bound := func(task swarm.TaskID, service swarm.ServiceID, needs swarm.Resources) scheduler.Wanted {
				return scheduler.Wanted{Task: task, Service: service, Slot: 1, Constraints: []string{"node.id==n1"}, Reservations: needs}
			}
			d.seatTasks("blog", []scheduler.Wanted{bound("a", "blog/a", swarm.Resources{}), bound("b", "blog/b", swarm.Resources{})})
			if len(c.tasks) > 0 && c.tasks[0].Status.State.Live() {
				d.seatTasks("shop", []scheduler.Wanted{bound("old", "shop/db", needs)})
			}
			if c.change != nil {
				node, _ := d.store.View().Node("n1")
				c.change(&node)
				d.propose(store.Command{By: c.by, PutNode: &node})
			}

			service := swarm.Service{Name: "db", Spec: "v2", Mode: swarm.Replicated, Reservations: needs, Task: swarm.TaskSpec{Mounts: []swarm.Mount{c.mount}}}
			stackView := reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: &swarm.Stack{Services: []swarm.Service{service}}, Tasks: c.tasks}
			wanted := []scheduler.Wanted{wantedOf(d.store.View(), stackView, swarm.Task{ID: "new", Service: "shop/db", Slot: 1, Spec: "v2"})}
			leaving := map[swarm.TaskID]bool{"old": true}
			if c.startFirst {
				leaving = nil
			}
			placed, _ := placer.occupancy.placeOver(wanted, leaving)
			if placed[0].Node != c.want {
				t.Errorf("placed on %q, want %q: %s", placed[0].Node, c.want, placed[0].Why)
			}
		})
	}
}

func TestRunUsesNodeWithServiceBindMounts(t *testing.T) {
	at := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	replica := swarm.Task{Service: "shop/db", Slot: 1, Node: "n1", Created: at, Status: swarm.TaskStatus{State: swarm.TaskHealthy, Started: at, Healthy: at}}
	run := swarm.Task{Service: "shop/db", Node: "n2", Created: at.Add(time.Hour), Run: new(swarm.Run), Status: swarm.TaskStatus{State: swarm.TaskComplete, Started: at}}
	other := swarm.Task{Service: "shop/web", Slot: 1, Node: "n3", Created: at, Status: swarm.TaskStatus{Started: at}}
	for _, c := range []struct {
		name  string
		tasks []swarm.Task
		want  swarm.NodeID
	}{
		{"node of a replica", []swarm.Task{other, replica, run}, "n1"},
		{"node of the last run without replicas", []swarm.Task{other, run}, "n2"},
		{"any node for the first run", []swarm.Task{other}, ""},
	} {
		if got := runNode(nil, c.tasks, "shop/db", swarm.Service{}); got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestARollbackReturnsToTheNodeOfItsHostDirectory(t *testing.T) {
	database := func(spec swarm.Digest, kind swarm.MountKind, source string) swarm.Service {
		mounts := []swarm.Mount{{Kind: kind, Source: source, Target: "/data"}}
		return swarm.Service{Name: "db", Spec: spec, Replicas: 1, Task: swarm.TaskSpec{Mounts: mounts}}
	}
	served := func(spec swarm.Digest, node swarm.NodeID, second int64) swarm.Task {
		at := time.Unix(second, 0)
		return swarm.Task{Service: "shop/db", Slot: 1, Spec: spec, Node: node, Created: at, Status: swarm.TaskStatus{Healthy: at}}
	}
	healthy := database("old", swarm.MountBind, "/mnt/db")
	for name, test := range map[string]struct {
		failed swarm.Service
		want   swarm.NodeID
	}{
		"the failed revision had a volume":          {database("new", swarm.MountVolume, "data"), "n1"},
		"the failed revision had another directory": {database("new", swarm.MountBind, "/mnt/other"), "n1"},
		"the failed revision wrote the directory":   {database("new", swarm.MountBind, "/mnt/db"), "n2"},
	} {
		view := reconciler.View{
			Healthy:  &swarm.Stack{Services: []swarm.Service{healthy}},
			Accepted: &swarm.Stack{Services: []swarm.Service{test.failed}},
			Tasks:    []swarm.Task{served("old", "n1", 1), served("new", "n2", 2)},
		}
		view.Record.Name = "shop"
		var uses []hostdir.Use
		for i, service := range []swarm.Service{healthy, test.failed} {
			for _, mount := range hostdir.Mounts(&service) {
				uses = append(uses, hostdir.Use{Task: &view.Tasks[i], Path: hostdir.Path(mount)})
			}
		}
		d := directories{stack: view, nodes: func() []swarm.Node { return nil }, writes: func(hostdir.Claim) bool { return true }}
		d.claims = d.claims.Observe(uses, d.writes).Put
		if got, _ := d.home(healthy, 1); got != test.want {
			t.Errorf("%s: the replica returns to %s, want %s", name, got, test.want)
		}
	}
}

func TestFilesCopiedAfterARefusalAreNoSharedMount(t *testing.T) {
	d := newDepot(t)
	for _, id := range []swarm.NodeID{"n1", "n2", "n3"} {
		d.propose(store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeReady}})
	}
	mounts := []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}}
	service := swarm.Service{Name: "db", Spec: "v1", Replicas: 1, Task: swarm.TaskSpec{Mounts: mounts}}
	task := func(node swarm.NodeID, second int64, status swarm.TaskStatus) swarm.Task {
		return swarm.Task{Service: "shop/db", Slot: 1, Spec: "v1", Node: node, DataNode: "n1", Created: time.Unix(second, 0), Status: status}
	}
	served := swarm.TaskStatus{State: swarm.TaskHealthy, Started: day(1), Healthy: day(1)}
	for name, test := range map[string]struct {
		refusedOn swarm.NodeID
		empty     uint64
		outdated  int
	}{
		"its new node had no files":       {"n2", 1, 1},
		"only another node had none":      {"n3", 1, 0},
		"the rejection had another cause": {"n2", 0, 0},
	} {
		tasks := []swarm.Task{task("n1", 1, served), task(test.refusedOn, 2, swarm.TaskStatus{State: swarm.TaskRejected, StartedEmpty: test.empty}), task("n2", 3, served)}
		var claims hostdir.Claims
		for n := range tasks {
			claims = claims.With(claims.Observe(usesBy(d.store.View(), &service, mounts, nil, tasks[:n+1]), func(hostdir.Claim) bool { return true }))
		}
		if got := claims.Outdated("n2"); len(got) != test.outdated {
			t.Errorf("%s: got outdated claims %+v, want %d", name, got, test.outdated)
		}
	}
}

func TestWaitingTaskAvoidsOutdatedFilesUntilItsDataIsAbandoned(t *testing.T) {
	mounts := []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}}
	service := swarm.Service{Name: "db", Spec: "v1", Mode: swarm.Replicated, Replicas: 1, Task: swarm.TaskSpec{Mounts: mounts}}
	stackView := reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: &swarm.Stack{Services: []swarm.Service{service}}}
	lost := swarm.Node{ID: "n2", State: swarm.NodeDown, Availability: swarm.NodeActive}
	drained := lost
	drained.Availability = swarm.NodeDrained
	for name, giveUp := range map[string]store.Command{
		"abandon": {AbandonDirectory: &hostdir.Directory{Node: "n2", Path: "/srv/db"}},
		"drain":   {By: "ana", PutNode: &drained},
	} {
		d := newDepot(t)
		d.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}})
		d.propose(store.Command{PutNode: &lost})
		d.accept("shop")
		record, _ := d.store.View().Stack("shop")
		decision := swarm.Decision{Stack: "shop", Version: record.Version}
		d.propose(store.Command{Decide: &store.Decide{Decision: decision, HostDirectories: hostdir.Update{Put: hostdir.Claims{
			{Node: "n1", Path: "/srv/db", Service: "shop/db", Slot: 1, Since: day(1), Served: true},
			{Node: "n2", Path: "/srv/db", Service: "shop/db", Slot: 1, Since: day(2), Served: true, Local: true},
		}}}})
		constraints := func() []string {
			return wantedOf(d.store.View(), stackView, swarm.Task{ID: "new", Service: "shop/db", Slot: 1, Spec: "v1", DataNode: "n2"}).Constraints
		}
		if got := constraints(); len(got) != 1 {
			t.Fatalf("before the %s, the constraints are %q, want one that excludes n1", name, got)
		}
		if d.propose(giveUp); (len(constraints()) > 0) != (name == "drain") {
			t.Errorf("after the %s, the constraints are %q", name, constraints())
		}
	}
}

func TestSupersededFilesAreNoLastResortUntilTheyAreAdopted(t *testing.T) {
	mounts := []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}}
	service := swarm.Service{Name: "db", Spec: "v1", Mode: swarm.Replicated, Replicas: 1, Task: swarm.TaskSpec{Mounts: mounts}}
	stackView := reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: &swarm.Stack{Services: []swarm.Service{service}}}
	lost := swarm.Node{ID: "n2", State: swarm.NodeDown, Availability: swarm.NodeActive}
	drained := lost
	drained.Availability = swarm.NodeDrained
	for name, giveUp := range map[string]store.Command{
		"abandon": {AbandonDirectory: &hostdir.Directory{Node: "n2", Path: "/srv/db"}},
		"drain":   {By: "ana", PutNode: &drained},
	} {
		d := newDepot(t)
		d.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}})
		d.propose(store.Command{PutNode: &lost})
		d.accept("shop")
		record, _ := d.store.View().Stack("shop")
		decision := swarm.Decision{Stack: "shop", Version: record.Version}
		d.propose(store.Command{Decide: &store.Decide{Decision: decision, HostDirectories: hostdir.Update{Put: hostdir.Claims{
			{Node: "n1", Path: "/srv/db", Service: "former/db", Slot: 1, Served: true, Released: true, Superseded: true},
			{Node: "n2", Path: "/srv/db", Service: "shop/db", Slot: 1, Served: true},
		}}}})
		task := swarm.Task{ID: "new", Service: "shop/db", Slot: 1, Spec: "v1", DataNode: "n2"}
		d.propose(giveUp)
		if w := wantedOf(d.store.View(), stackView, task); !slices.Contains(w.Constraints, "node.id!=n1") || w.Blocked == "" {
			t.Errorf("after the %s, got the constraints %q and the reason %q, want the task to wait", name, w.Constraints, w.Blocked)
		}
		d.propose(store.Command{AdoptDirectory: &hostdir.Adoption{
			Directory: hostdir.Directory{Node: "n1", Path: "/srv/db"}, Services: []swarm.ServiceID{"shop/db"}, Replaces: []swarm.NodeID{"n2"},
		}})
		if w := wantedOf(d.store.View(), stackView, task); w.Home != "n1" || !slices.Equal(w.Constraints, []string{"node.id!=n2", "node.id==n1"}) || w.Blocked != "" {
			t.Errorf("after the %s and the adoption, got %+v, want the task on n1", name, w)
		}
	}
}
