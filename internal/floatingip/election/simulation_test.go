package election

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	simStep    = 50 * time.Millisecond
	simAddress = "192.0.2.10"
)

// machine is a simulated node. Its kernel answers for the address until lease, even while it is paused.
type machine struct {
	record swarm.Node
	config swarm.FloatingIP // as stored on its disk
	node   *Node
	offset Time
	drift  float64
	lease  Time
	uplink Uplink

	off, paused, daemonDown, unhealthy bool
	side                               int // of a partition
}

type packet struct {
	from, to *machine
	message  Message
	due      time.Duration
}

type simulation struct {
	*testing.T
	*rand.Rand
	now      time.Duration
	cluster  swarm.Cluster
	machines []*machine
	packets  []packet
	blocked  map[[2]*machine]bool
	lossy    bool // packets are also delayed and replayed
	vacant   time.Duration
}

func simulate(t *testing.T, seed uint64, nodes int) *simulation {
	s := &simulation{T: t, Rand: rand.New(rand.NewPCG(seed, 0)), blocked: map[[2]*machine]bool{}}
	s.cluster.Settings.FloatingIP.Address = simAddress
	for range nodes {
		s.join()
	}
	s.run(6 * time.Second)
	s.vacant = 0
	return s
}

func (s *simulation) join() *machine {
	m := &machine{drift: 0.99 + s.Float64()/50}
	m.record = swarm.Node{ID: swarm.NodeID(fmt.Sprintf("%08x", s.Uint32())), State: swarm.NodeReady}
	m.record.Description.FloatingIP = &swarm.FloatingIPReport{Address: simAddress, Key: "key"}
	s.machines = append(s.machines, m)
	return m
}

func (s *simulation) clock(m *machine) Time { return m.offset + Time(float64(s.now)*m.drift) }

func (m *machine) reboot() { m.node, m.lease = nil, 0 }

func (s *simulation) holders() []*machine {
	return slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m.off || s.clock(m) >= m.lease })
}

func (s *simulation) holder() *machine {
	s.Helper()
	if n := len(s.holders()); n != 1 {
		s.Fatalf("%d holders at %s", n, s.now)
	}
	return s.holders()[0]
}

func (s *simulation) run(d time.Duration) {
	s.Helper()
	for end := s.now + d; s.now < end; s.now += simStep {
		if s.now%(5*simStep) == 0 {
			s.manage()
		}
		s.packets = slices.DeleteFunc(s.packets, func(p packet) bool {
			due := p.due <= s.now && !p.to.paused
			if due && p.to.node != nil {
				p.to.node.Receive(p.from.record.ID, p.message, s.clock(p.to))
			}
			return due
		})
		for _, m := range s.machines {
			s.step(m)
		}
		if n := len(s.holders()); n == 0 {
			s.vacant += simStep
		} else if n > 1 && !s.cluster.Settings.FloatingIP.NoQuorum {
			s.Fatalf("%d holders at %s", n, s.now)
		}
	}
}

// manage plays the leader, which is on side 0, and the daemons.
func (s *simulation) manage() {
	var records []swarm.Node
	now := time.Unix(0, 0).Add(s.now)
	for _, m := range s.machines {
		m.record.State = swarm.NodeDown
		if !m.off && !m.paused && !m.daemonDown && m.side == 0 {
			var report swarm.FloatingIPReport
			if m.node != nil {
				report = m.node.Report(s.clock(m))
			}
			report.Address, report.Key = simAddress, "key"
			m.config, m.record.State, m.record.Since, m.record.Description.FloatingIP = s.cluster.FloatingIP, swarm.NodeReady, now, &report
		}
		records = append(records, m.record)
	}
	s.cluster.FloatingIP = NextConfig(s.cluster, records, now)
}

func (s *simulation) step(m *machine) {
	if _, member := m.config.Member(m.record.ID); !member || m.off {
		m.reboot()
		return
	}
	if m.paused {
		return
	}
	if m.node == nil {
		m.offset = time.Hour + Time(s.Int64N(1<<61))
		m.node = New(m.record.ID, m.config, s.clock(m))
	}
	m.node.Configure(m.config, s.clock(m))
	messages := m.node.Step(Local{LinkUp: true, Healthy: !m.unhealthy, Routed: true, Idle: true, Uplink: m.uplink, NextHop: "own"}, s.clock(m))
	m.lease = m.node.Lease
	for _, to := range s.machines {
		message, due := messages[to.record.ID]
		if !due || to.side != m.side || s.blocked[[2]*machine{m, to}] {
			continue
		}
		if !s.lossy || s.IntN(4) > 0 {
			s.packets = append(s.packets, packet{m, to, message, s.now})
		}
		if s.lossy && s.IntN(4) == 0 {
			s.packets = append(s.packets, packet{m, to, message, s.now + Time(s.Int64N(int64(5*time.Second)))})
		}
	}
}

func (s *simulation) disturb() {
	m, other := s.machines[s.IntN(len(s.machines))], s.machines[s.IntN(len(s.machines))]
	if holders := s.holders(); len(holders) > 0 && s.IntN(2) == 0 {
		m = holders[0]
	}
	faults := []func(){
		m.reboot, s.heal,
		func() { m.off = !m.off },
		func() { m.paused = !m.paused },
		func() { m.daemonDown = !m.daemonDown },
		func() { m.unhealthy = !m.unhealthy },
		func() { m.side, other.side = 1, s.IntN(2) },
		func() { s.blocked[[2]*machine{m, other}] = true },
		func() { s.lossy = !s.lossy },
		func() { m.record.Availability = swarm.NodeDrained },
		func() { s.join(); s.join() },
		func() {
			if m != other {
				s.machines = slices.DeleteFunc(s.machines, func(x *machine) bool { return x == m })
			}
		},
	}
	faults[s.IntN(len(faults))]()
}

func (s *simulation) heal() {
	clear(s.blocked)
	for _, m := range s.machines {
		m.off, m.paused, m.daemonDown, m.unhealthy, m.side, m.record.Availability = false, false, false, false, 0, swarm.NodeActive
	}
	s.lossy = false
}

func TestRandomFaultsNeverCauseTwoHoldersAndAlwaysHeal(t *testing.T) {
	for seed := range uint64(36) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			s := simulate(t, seed, 1+int(seed%6))
			for range 30 {
				s.disturb()
				s.run(simStep << s.IntN(9))
			}
			s.heal()
			s.run(25 * time.Second)
			s.holder()
		})
	}
}

func TestAddressMovesQuicklyAndDoesNotMoveBack(t *testing.T) {
	const failover, handover = 2600 * time.Millisecond, 200 * time.Millisecond
	for name, c := range map[string]struct {
		fault     func(*machine)
		maxVacant time.Duration
	}{
		"power loss":  {func(m *machine) { m.off = true }, failover},
		"partition":   {func(m *machine) { m.side = 1 }, failover},
		"pause":       {func(m *machine) { m.paused = true }, failover},
		"drain":       {func(m *machine) { m.record.Availability = swarm.NodeDrained }, handover},
		"unhealthy":   {func(m *machine) { m.unhealthy = true }, handover},
		"daemon down": {func(m *machine) { m.daemonDown = true }, handover},
	} {
		for _, nodes := range []int{3, 4, 12} {
			s := simulate(t, 1, nodes)
			old := s.holder()
			c.fault(old)
			s.run(downGrace + 20*time.Second)
			next := s.holder()
			s.heal()
			if s.run(15 * time.Second); next == old || s.holder() != next || s.vacant > c.maxVacant {
				t.Errorf("%s, %d nodes: moved %v, stayed %v, vacant for %s", name, nodes, next != old, s.holder() == next, s.vacant)
			}
		}
	}
}

func TestHolderKeepsTheAddress(t *testing.T) {
	for name, event := range map[string]func(s *simulation, holder, other *machine){
		"the other of two nodes fails": func(_ *simulation, _, other *machine) { other.off = true },
		"no daemon runs":               func(_ *simulation, holder, other *machine) { holder.daemonDown, other.daemonDown = true, true },
		"nodes join":                   func(s *simulation, _, _ *machine) { s.join(); s.join(); s.join() },
		"nodes join across a partition": func(s *simulation, holder, _ *machine) {
			holder.side = 1
			s.join()
			s.join()
		},
		"its process is replaced": func(_ *simulation, holder, _ *machine) {
			data, _ := json.Marshal(holder.node)
			holder.node = nil
			json.Unmarshal(data, &holder.node)
		},
	} {
		s := simulate(t, 1, 2)
		holder := s.holder()
		event(s, holder, s.machines[1-slices.Index(s.machines, holder)])
		if s.run(time.Minute); s.holder() != holder || s.vacant > 0 {
			t.Errorf("%s: the address moved, or was vacant for %s", name, s.vacant)
		}
	}
}

func TestHolderTakesTheAddressBackIfAllNodesFailTheirChecksAtOnce(t *testing.T) {
	s := simulate(t, 1, 3)
	holder := s.holder()
	for _, m := range s.machines {
		m.unhealthy = true
	}
	if s.run(10 * time.Second); s.holder() != holder || s.vacant > 2*HeartbeatInterval {
		t.Errorf("the address moved, or was vacant for %s", s.vacant)
	}
}

func TestRebootedVoterHonorsItsForgottenVote(t *testing.T) {
	s := simulate(t, 1, 3)
	holder := s.holder()
	others := slices.DeleteFunc(slices.Clone(s.machines), func(m *machine) bool { return m == holder })
	others[1].unhealthy, s.blocked[[2]*machine{holder, others[0]}] = true, true
	s.run(5 * time.Second)
	holder.side = 1
	others[1].reboot()
	if s.run(5 * time.Second); s.holder() != others[0] {
		t.Error("the address did not move")
	}
}

func TestTwoNodesFailOverOnlyWithoutQuorum(t *testing.T) {
	s := simulate(t, 1, 2)
	old := s.holder()
	old.off = true
	if s.run(time.Minute); len(s.holders()) != 0 {
		t.Fatal("one of two nodes took the address")
	}
	s.cluster.Settings.FloatingIP.NoQuorum = true
	s.run(time.Second)
	s.holder()
	s.heal()
	s.run(5 * time.Second)
	old.side = 1
	if s.run(5 * time.Second); len(s.holders()) != 2 {
		t.Fatal("a side of the partition has no holder")
	}
	s.heal()
	s.run(time.Second)
	s.holder()
}

func TestAddressLeavesAHolderOnlyForABetterUplink(t *testing.T) {
	connected, cut := Uplink{Gateway: Responds, AnyHost: Responds}, Uplink{Gateway: Silent, AnyHost: Silent}
	noGateway := Uplink{Gateway: Silent, AnyHost: Responds}
	for name, c := range map[string]struct {
		holder, others Uplink
		lasts          time.Duration
		moves          bool
	}{
		"the holder is cut off":          {cut, connected, time.Minute, true},
		"it has lost only the gateway":   {noGateway, connected, time.Minute, true},
		"on a link without a gateway":    {Uplink{AnyHost: Silent}, Uplink{AnyHost: Responds}, time.Minute, true},
		"only ARP passes":                {Uplink{AnyHost: Responds, Ping: Silent}, Uplink{AnyHost: Responds, Ping: Responds}, time.Minute, true},
		"only the holder answers ping":   {Uplink{Ping: Silent}, Uplink{Ping: Responds, Echoed: "own"}, time.Minute, false},
		"it is cut off briefly":          {cut, connected, cutOffAfter / 2, false},
		"all nodes are cut off":          {cut, cut, time.Minute, false},
		"the gateway ignores probes":     {noGateway, noGateway, time.Minute, false},
		"only the others have a gateway": {Uplink{AnyHost: Responds}, connected, time.Minute, false},
		"the others run an older build":  {cut, Uplink{}, time.Minute, false},
	} {
		s := simulate(t, 1, 3)
		old := s.holder()
		for _, m := range s.machines {
			m.uplink = c.others
		}
		old.uplink = c.holder
		s.run(c.lasts)
		next := s.holder()
		old.uplink = c.others
		if s.run(time.Minute); (next != old) != c.moves || s.holder() != next || s.vacant > HeartbeatInterval {
			t.Errorf("%s: moved %v, stayed %v, vacant for %s", name, next != old, s.holder() == next, s.vacant)
		}
	}
}
