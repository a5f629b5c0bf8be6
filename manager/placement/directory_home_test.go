package placement

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func binding(name string, replicas int, source string, changes ...func(*swarm.Service)) swarm.Service {
	s := swarm.Service{Name: name, Spec: "v1", Mode: swarm.Replicated, Replicas: replicas}
	s.Task.Mounts = []swarm.Mount{{Kind: swarm.MountBind, Source: source, Target: "/data"}}
	for _, change := range changes {
		change(&s)
	}
	return s
}

// directoryCluster has the nodes n1 to n3, which mount a share at /mnt/nfs, and the stack shop.
type directoryCluster struct {
	*depot
	stack reconciler.View
}

func newDirectoryCluster(t *testing.T, services ...swarm.Service) directoryCluster {
	d := newDepot(t)
	for _, id := range []swarm.NodeID{"n1", "n2", "n3"} {
		description := swarm.NodeDescription{NetworkMounts: []string{"/mnt/nfs"}}
		d.propose(store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeReady, Availability: swarm.NodeActive, Description: description}})
	}
	d.accept("shop")
	return directoryCluster{d, reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: &swarm.Stack{Services: services}}}
}

func (c directoryCluster) claim(claims ...hostdir.Claim) {
	record, _ := c.store.View().Stack("shop")
	c.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version}, HostDirectories: hostdir.Update{Put: claims}}})
}

func written(node swarm.NodeID, dir string) hostdir.Claim {
	return hostdir.Claim{Node: node, Path: dir, Service: "shop/app", Slot: 1, Since: day(1), Served: true, Role: hostdir.Role{Data: true}}
}

func TestDataInAHostDirectoryIsAwaitedUntilItIsAbandoned(t *testing.T) {
	drain := store.Command{By: "ana", PutNode: &swarm.Node{ID: "n2", Availability: swarm.NodeDrained}}
	remove := store.Command{By: "ana", RemoveNode: new(swarm.NodeID("n2"))}
	empty := func(dir string) hostdir.Claim {
		claim := written("n2", dir)
		claim.Empty = true
		return claim
	}
	crash := store.Command{PutNode: &swarm.Node{ID: "n2", State: swarm.NodeDown}}
	withVolume := func(s *swarm.Service) {
		s.Task.Mounts = append(s.Task.Mounts, swarm.Mount{Kind: swarm.MountVolume, Source: "db", Target: "/db"})
	}
	excluded := func(s *swarm.Service) { s.Constraints = []string{"node.id!=n2"} }
	declared := func(s *swarm.Service) { s.Image.Volumes = []string{"/data"} }
	for name, test := range map[string]struct {
		service swarm.Service
		claim   hostdir.Claim
		event   *store.Command
		want    swarm.NodeID
	}{
		"drain":                      {binding("app", 1, "/srv/a"), written("n2", "/srv/a"), &drain, "n2"},
		"removal":                    {binding("app", 1, "/srv/a"), written("n2", "/srv/a"), &remove, "n2"},
		"constraints":                {binding("app", 1, "/srv/a", excluded), written("n2", "/srv/a"), nil, "n2"},
		"several replicas":           {binding("app", 3, "/srv/a"), written("n2", "/srv/a"), &drain, "n2"},
		"overlap":                    {binding("app", 1, "/srv/a", func(s *swarm.Service) { s.Overlap = true }), written("n2", "/srv/a"), &drain, "n2"},
		"a database before it saves": {binding("app", 1, "/srv/a", declared), empty("/srv/a"), &drain, "n2"},
		"nothing was written":        {binding("app", 1, "/srv/a"), empty("/srv/a"), &drain, ""},
		"a crash before the report":  {binding("app", 2, "/srv/a"), empty("/srv/a"), &crash, "n2"},
		"a failover of its volume":   {binding("app", 1, "/srv/a", withVolume), empty("/srv/a"), &crash, ""},
		"logs":                       {binding("app", 1, "/var/log/a"), written("n2", "/var/log/a"), &drain, ""},
		"a share that all nodes see": {binding("app", 1, "/mnt/nfs/a"), written("n2", "/mnt/nfs/a"), &drain, ""},
	} {
		c := newDirectoryCluster(t, test.service)
		if c.claim(test.claim); test.event != nil {
			c.propose(*test.event)
		}
		dataNode := func() swarm.NodeID {
			return storedDirectories(c.store.View(), c.stack, test.service).dataNode(test.service, 1)
		}
		if got := dataNode(); got != test.want {
			t.Errorf("%s: the replica waits for %q, want %q", name, got, test.want)
		}
		if c.propose(store.Command{AbandonDirectory: new(test.claim.Directory())}); dataNode() != "" {
			t.Errorf("%s: the replica waits for %s after the abandonment", name, dataNode())
		}
	}
}

func TestReplicasThatShareAHostDirectoryShareItsNode(t *testing.T) {
	readOnly := func(s *swarm.Service) { s.Task.Mounts[0].ReadOnly = true }
	abandoned := written("n3", "/srv/a")
	abandoned.Released = true
	on := func(node string) func(*swarm.Service) {
		return func(s *swarm.Service) { s.Constraints = []string{"node.id==" + node} }
	}
	for name, test := range map[string]struct {
		services []swarm.Service
		claims   hostdir.Claims
		want     string
	}{
		"replicas":                  {[]swarm.Service{binding("app", 3, "/srv/a")}, nil, "n1 n1 n1"},
		"replicas that are added":   {[]swarm.Service{binding("app", 3, "/srv/a")}, hostdir.Claims{written("n2", "/srv/a")}, "n2 n2 n2"},
		"a reader of the parent":    {[]swarm.Service{binding("web", 2, "/srv", readOnly), binding("app", 1, "/srv/a")}, hostdir.Claims{written("n3", "/srv/a")}, "n3 n3 n3"},
		"after an abandonment":      {[]swarm.Service{binding("app", 3, "/srv/a", func(s *swarm.Service) { s.Constraints = []string{"node.id!=n3"} })}, hostdir.Claims{abandoned}, "n1 n1 n1"},
		"one is constrained":        {[]swarm.Service{binding("app", 2, "/srv/a"), binding("web", 1, "/srv/a", on("n3"))}, nil, "n3 n3 n3"},
		"constraints that conflict": {[]swarm.Service{binding("app", 1, "/srv/a", on("n2")), binding("web", 1, "/srv/a", on("n3"))}, nil, "n2 n3"},
		"one replica per node":      {[]swarm.Service{binding("app", 3, "/srv/a", func(s *swarm.Service) { s.MaxPerNode = 1 })}, nil, "n1 n2 n3"},
		"a directory per slot":      {[]swarm.Service{binding("app", 3, "/srv/{{.Task.Slot}}")}, nil, "n1 n2 n3"},
		"a share":                   {[]swarm.Service{binding("app", 3, "/mnt/nfs/a")}, nil, "n1 n2 n3"},
	} {
		c := newDirectoryCluster(t, test.services...)
		c.claim(test.claims...)
		var wanted []scheduler.Wanted
		for _, service := range test.services {
			for slot := 1; slot <= service.Replicas; slot++ {
				task := swarm.Task{ID: swarm.TaskID(swarm.SlotName(service.Name, slot)), Service: swarm.NewServiceID("shop", service.Name), Slot: slot, Spec: "v1"}
				wanted = append(wanted, wantedOf(c.store.View(), c.stack, task))
			}
		}
		placer := New(Config{Store: c.store, Claims: func(*store.View, swarm.Task) *swarm.Claims { return nil }})
		var nodes []string
		for _, placed := range placer.occupancy.place(wanted, nil) {
			nodes = append(nodes, string(placed.Node))
		}
		if slices.Sort(nodes); strings.Join(nodes, " ") != test.want {
			t.Errorf("%s: placed on %q, want %s", name, nodes, test.want)
		}
	}
}
