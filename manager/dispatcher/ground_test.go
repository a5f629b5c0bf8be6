package dispatcher

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ground prints what an assignment says of other nodes, one part a line.
func ground(a swarm.Assignment) string {
	var lines []string
	for _, n := range a.Neighbors {
		lines = append(lines, string(n.Task)+" on "+string(n.Node))
	}
	for _, n := range a.Nodes {
		lines = append(lines, string(n.ID)+" at "+n.DataPath)
	}
	return strings.Join(lines, "\n")
}

func (p *puppet) stands(want string) {
	p.t.Helper()
	within(p.t, "the node sees\n"+want, func() bool { return ground(p.now().Assignment) == want })
}

func TestTellsWhoMayConnect(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		m.decide(store.Decide{
			Networks:  []swarm.AllocatedNetwork{{ID: "shop/default", Subnet: "10.0.0.0/24", Strict: true}},
			Endpoints: []swarm.Endpoint{{Service: "shop/web", Callers: swarm.Callers{Limited: true, Services: []swarm.ServiceID{"shop/web"}}}},
		})
		p := m.join("n1", wire.Held{})
		within(t, "the node knows the callers and whose the others are", func() bool {
			a := p.now().Assignment
			return len(a.Services) == 1 && a.Services[0].Callers.Name("shop/web") && a.Networks[0].Strict &&
				len(a.Neighbors) == 1 && a.Neighbors[0].Service == "shop/web"
		})
	})
}

func TestTellsWhereTheOtherTasksOfANetworkAre(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		for node, address := range map[swarm.NodeID]string{"n1": "10.0.0.1", "n2": "10.0.0.2"} {
			m.propose(store.Command{PutNode: &swarm.Node{ID: node, State: swarm.NodeReady, Description: swarm.NodeDescription{DataPath: address}}})
		}
		m.shop(m.task(web1, "n3"), m.task(web2, "n2"))
		p := m.join("n3", wire.Held{})
		p.stands("shop/web.2.b on n2\nn1 at 10.0.0.1:4789\nn2 at 10.0.0.2:4789")

		m.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{DataPath: "10.0.0.9"}}})
		p.stands("shop/web.2.b on n2\nn1 at 10.0.0.9:4789\nn2 at 10.0.0.2:4789")

		m.decide(store.Decide{Decision: swarm.Decision{Forget: []swarm.TaskID{web2}}})
		p.stands("n1 at 10.0.0.9:4789\nn2 at 10.0.0.2:4789")
	})
}

func TestANetworkOfTheClusterReachesTheNodesOfWhoeverUsesIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		on := func(id swarm.TaskID, node swarm.NodeID) swarm.Task {
			task := m.task(id, node)
			task.Addresses = append(task.Addresses, swarm.Address{Network: "proxy", IP: "10.9.0.5"})
			return task
		}
		m.shop(on(web1, "n1"), m.task(web2, "n2"))
		users, others := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})
		m.propose(store.Command{PutNetwork: &swarm.AllocatedNetwork{ID: "proxy", VNI: 5000, Subnet: "10.9.0.0/24", Shared: &swarm.SharedNetwork{}}})

		networks := func(p *puppet) (ids []swarm.NetworkID) {
			for _, network := range p.now().Assignment.Networks {
				ids = append(ids, network.ID)
			}
			return ids
		}
		within(t, "n1 has the network", func() bool { return slices.Equal(networks(users), []swarm.NetworkID{"proxy", "shop/default"}) })
		within(t, "n2 has its assignment", func() bool { return len(networks(others)) > 0 })
		if got := networks(others); !slices.Equal(got, []swarm.NetworkID{"shop/default"}) {
			t.Errorf("n2, which has no task on it, has %v", got)
		}
	})
}

func TestAFixedAddressIsWithOneTaskAtATime(t *testing.T) {
	began := time.Unix(1000, 0)
	task := func(id swarm.TaskID, node swarm.NodeID, age int, state swarm.TaskState) swarm.Task {
		return swarm.Task{
			ID: id, Node: node, Created: began.Add(time.Duration(age) * time.Second), Status: swarm.TaskStatus{State: state},
			Addresses: []swarm.Address{{Network: "shop/back", IP: "10.5.0.9"}},
		}
	}
	for story, c := range map[string]struct {
		tasks []swarm.Task
		off   swarm.TaskID
	}{
		"the next one is prepared while the old one runs": {[]swarm.Task{task("a", "n1", 1, swarm.TaskPrepared), task("b", "n1", 0, swarm.TaskHealthy)}, "a"},
		"the old one has ended":                           {[]swarm.Task{task("a", "n1", 1, swarm.TaskPrepared), task("b", "n1", 0, swarm.TaskStopped)}, ""},
		"the old one's node is down":                      {[]swarm.Task{task("a", "n1", 1, swarm.TaskPrepared), task("b", "lost", 0, swarm.TaskHealthy)}, "b"},
		"the old one's node came back":                    {[]swarm.Task{task("a", "n1", 1, swarm.TaskHealthy), task("b", "n2", 0, swarm.TaskHealthy)}, "b"},
		"neither runs":                                    {[]swarm.Task{task("a", "n1", 1, swarm.TaskAssigned), task("b", "n1", 0, swarm.TaskPrepared)}, "a"},
	} {
		off := offline(c.tasks, map[swarm.NodeID]bool{"lost": true})
		if len(off) > 1 || c.off != "" && !off[c.off] || c.off == "" && len(off) > 0 {
			t.Errorf("%s: off the network are %v, want %q", story, off, c.off)
		}
	}
}

// TestTellsWherePortsArriveByIPv6: at the first network that has it and a way out, for
// services that publish any. Older builds would drop it.
func TestTellsWherePortsArriveByIPv6(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		older, newer := m.joinAs("n2", downLevel-1), m.joinAs("n3", downLevel)
		task := m.task(web1, "n1")
		task.Addresses = []swarm.Address{{Network: "shop/a", IP: "10.1.0.2"}, {Network: "shop/b", IP: "10.2.0.2"}, {Network: "shop/c", IP: "10.3.0.2"}}
		m.shop(task)
		m.decide(store.Decide{Networks: []swarm.AllocatedNetwork{
			{ID: "shop/a", Subnet: "10.1.0.0/24"},
			{ID: "shop/b", Subnet: "10.2.0.0/24", IPv6: swarm.IPv6{Enabled: true, Subnet: "fd00:2::/64"}, Internal: true},
			{ID: "shop/c", Subnet: "10.3.0.0/24", IPv6: swarm.IPv6{Enabled: true, Subnet: "fd00:3::/64"}},
		}})
		for _, c := range []struct {
			ports []swarm.Port
			want  string
		}{{[]swarm.Port{{Target: 80, Published: 8080}}, "10.1.0.2 fd00:3::a03:2"}, {nil, ""}} {
			m.decide(store.Decide{Endpoints: []swarm.Endpoint{{Service: "shop/web", Ports: c.ports}}})
			for p, want := range map[*puppet]string{older: strings.TrimSuffix(c.want, "fd00:3::a03:2"), newer: c.want} {
				within(t, "ports arrive at "+want, func() bool {
					got := ""
					for _, s := range p.now().Assignment.Services {
						for _, b := range slices.Concat(s.Backends, s.Others) {
							got += b.Entrance + " " + b.Entrance6
						}
					}
					return got == want
				})
			}
		}
	})
}

// TestTellsWhatEncryptedNetworksNeed: keys of the cluster's edition and of the
// one before, and which services are on such a network, another stack's too.
func TestTellsWhatEncryptedNetworksNeed(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.propose(store.Command{PutCluster: &swarm.Cluster{ID: "c", KeyEdition: 7}})
		m.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{
			DataPath: "10.0.0.1", Keys: []swarm.NodeKey{{Edition: 5, Public: "e"}, {Edition: 6, Public: "f"}, {Edition: 7, Public: "g"}, {Edition: 8, Public: "h"}},
		}}})
		m.shop(m.task(web1, "n3"))
		m.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "edge"}}}})
		edge, _ := m.store.View().Stack("edge")
		m.propose(store.Command{Decide: &store.Decide{Decision: swarm.Decision{Stack: "edge", Version: edge.Version},
			Endpoints: []swarm.Endpoint{{Service: "edge/proxy", Mode: swarm.VIP, VIPs: []swarm.Address{{Network: "shop/default", IP: "10.0.0.3"}}}}}})

		p := m.join("n3", wire.Held{})
		says := func() (keys string, encrypted int) {
			a := p.now().Assignment
			for _, n := range a.Nodes {
				for _, key := range n.Keys {
					keys += key.Public
				}
			}
			for _, s := range a.Services {
				if s.Encrypted {
					encrypted++
				}
			}
			return keys, encrypted
		}
		within(t, "the node has keys, and services in clear", func() bool { keys, encrypted := says(); return keys == "fg" && encrypted == 0 })

		m.decide(store.Decide{Networks: []swarm.AllocatedNetwork{{ID: "shop/default", Subnet: "10.0.0.0/24", Encrypted: true}}})
		within(t, "both services are encrypted", func() bool { _, encrypted := says(); return encrypted == 2 })

		off, _ := m.store.View().Node("n1")
		off.State = swarm.NodeDown
		m.propose(store.Command{PutNode: &off})
		within(t, "nobody waits for a node that is off to have new keys", func() bool { keys, _ := says(); return keys == "g" })
	})
}

// TestTellsWhereCallersAloneReachAService: a node's router asks services on networks that
// the node does not have.
func TestTellsWhereCallersAloneReachAService(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n3"))
		m.decide(store.Decide{
			Networks:  []swarm.AllocatedNetwork{{ID: "shop/default", Subnet: "10.0.0.0/24", Strict: true}},
			Endpoints: []swarm.Endpoint{{Service: "shop/web", Mode: swarm.VIP, VIPs: []swarm.Address{{Network: "shop/default", IP: "10.0.0.2"}}, Routes: []swarm.Route{{Name: "web", Port: 80}}}},
		})
		strict := func(p *puppet) bool {
			services := p.now().Assignment.Services
			return len(services) == 1 && slices.Equal(services[0].Strict, []swarm.NetworkID{"shop/default"})
		}
		newer, older := m.joinAs("n2", routesLevel), m.joinAs("n3", routesLevel-1)
		within(t, "a node without the network knows", func() bool { return strict(newer) })
		within(t, "an older one hears of the service alone", func() bool {
			return len(older.now().Assignment.Services) == 1 && !strict(older)
		})
	})
}

// TestAnAgentThatKnowsOfNoKeysHearsOfNone: it drops what it does not know, and
// what is left must have the hash that it was told.
func TestAnAgentThatKnowsOfNoKeysHearsOfNone(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		register := func(address string) {
			m.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{
				DataPath: address, Keys: []swarm.NodeKey{{Public: address}},
			}}})
		}
		register("10.0.0.1")
		p, err := m.greet(wire.Held{}, wire.Hello{Node: "n2"})
		if err != nil {
			t.Fatal(err)
		}
		understands := func(address string) {
			t.Helper()
			p.stands("n1 at " + address + ":4789")
			known := swarm.Assignment{Nodes: []swarm.AssignedNode{{ID: "n1", DataPath: address + ":4789"}}}
			if held := p.now(); held.Hash != wire.Sum(known) {
				t.Errorf("the hash is not that of what it knows: it was told %+v", held.Assignment.Nodes)
			}
		}
		understands("10.0.0.1")
		register("10.0.0.2")
		understands("10.0.0.2")

		again, err := m.greet(p.now(), wire.Hello{Node: "n2"})
		if err != nil {
			t.Fatal(err)
		}
		within(t, "it hears that it holds the right assignment", func() bool { return len(again.got()) > 0 && !again.got()[0].Full })

		upgraded := m.join("n2", again.now())
		within(t, "the next build hears of keys", func() bool { return len(upgraded.now().Assignment.Nodes[0].Keys) == 1 })
	})
}

// TestAgentsHearWhichNodesAreDown, but for older builds, which would drop it.
func TestAgentsHearWhichNodesAreDown(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		node := swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{DataPath: "10.0.0.1"}}
		m.propose(store.Command{PutNode: &node})
		older, newer := m.joinAs("n2", downLevel-1), m.joinAs("n3", downLevel)
		older.stands("n1 at 10.0.0.1:4789")
		newer.stands("n1 at 10.0.0.1:4789")
		node.State, node.Description.DataPath = swarm.NodeDown, "10.0.0.2"
		m.propose(store.Command{PutNode: &node})
		for p, want := range map[*puppet]bool{older: false, newer: true} {
			p.stands("n1 at 10.0.0.2:4789")
			if down := p.now().Assignment.Nodes[0].Down; down != want {
				t.Errorf("n1 is down, and it hears %v, want %v", down, want)
			}
		}
	})
}

// TestAnAgentThatKnowsOfNoIPv6IsTurnedAwayWhereANetworkHasIt: it would drop a part
// of its assignment, and ask for the whole again for ever.
func TestAnAgentThatKnowsOfNoIPv6IsTurnedAwayWhereANetworkHasIt(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		older := wire.Hello{Node: "n2", Keyed: true, Description: swarm.NodeDescription{Level: store.IPv6Level - 1}}
		if _, err := m.greet(wire.Held{}, older); err != nil {
			t.Fatal(err)
		}
		m.propose(store.Command{PutNetwork: &swarm.AllocatedNetwork{ID: "proxy", IPv6: swarm.IPv6{Enabled: true}, Shared: &swarm.SharedNetwork{}}})
		if _, err := m.greet(wire.Held{}, older); err == nil || !strings.Contains(err.Error(), "upgrade the node") {
			t.Errorf("it is answered %v", err)
		}
		older.Description.Level++
		if _, err := m.greet(wire.Held{}, older); err != nil {
			t.Errorf("the next build is answered %v", err)
		}
	})
}
