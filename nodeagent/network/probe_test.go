package network

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// probers returns a prober for each host, with a short resend interval.
func (t *cluster) probers() (all []*prober) {
	for _, l := range t.hosts {
		p := l.network.newProber()
		p.resend = 30 * time.Millisecond
		t.t.Cleanup(func() { p.sockets.close() })
		all = append(all, p)
	}
	return all
}

// probeUntil runs probe rounds on all hosts until their reports equal want. Reports have the form
// "n1>n2 blocked 4789".
func (t *cluster) probeUntil(probers []*prober, want ...string) {
	t.t.Helper()
	t.eventually(func() string {
		var rounds sync.WaitGroup
		for _, p := range probers {
			rounds.Go(func() { p.round(t.t.Context()) })
		}
		rounds.Wait()
		var got []string
		for i, l := range t.hosts {
			for _, r := range l.network.Paths() {
				got = append(got, fmt.Sprintf("%s>%s %s %d", nodeAt(i), r.Node, r.State, r.Port))
			}
		}
		if fmt.Sprint(got) != fmt.Sprint(want) {
			return fmt.Sprintf("got reports %q, want %q", got, want)
		}
		return ""
	})
}

// block installs nftables rules on the bridge between the hosts. Calling it without rules unblocks
// all traffic.
func (t *cluster) block(rules ...string) {
	t.t.Helper()
	t.onWire("nft", "table bridge wire; delete table bridge wire; table bridge wire { chain c { type filter hook forward priority 0; "+strings.Join(rules, "; ")+"\n}; }")
}

func (t *cluster) onWire(args ...string) {
	t.t.Helper()
	t.run("host", append([]string{"nsenter", "--net=" + t.wire}, args...)...)
}

// assertReachable checks that the test service is reachable from containers and through the
// published port on every node.
func assertReachable(t *testing.T, m *cluster) {
	t.Helper()
	reachEachOther(t, m)
	for i := range m.hosts {
		for from, to := range map[string]string{"outside": hostAt(i), "host": "127.0.0.1"} {
			l := m.hosts[i]
			if from == "outside" {
				l = m.lab
			}
			if got := l.spread(from, "tcp", to+":8080", 6); !maps.Equal(got, evenly(2)) {
				t.Errorf("published port on %s, from %s: got distribution %v", nodeAt(i), from, got)
			}
		}
	}
}

func TestBlockedVXLANIsRelayedThroughWireGuard(t *testing.T) {
	t.Parallel()
	m := newDualStackShop(t)
	probers := m.probers()
	m.probeUntil(probers)

	m.block("ip saddr " + hostAt(0) + " ip daddr " + hostAt(1) + " udp dport 4789 drop")
	relayed := []string{"n1>n2 relayed 4789", "n2>n1 relayed 4789"}
	m.probeUntil(probers, relayed...)
	assertReachable(t, m)

	m.network.Close()
	m.open() // simulate a daemon restart
	m.settle()
	probers = m.probers()
	if end, _ := m.network.want.host.Links["gsmesh"].Stations.Get(netip.MustParseAddr(hostAt(1))); end != relayAddress(netip.MustParseAddr(hostAt(1))) {
		t.Errorf("after a restart, packets for n2 go to %s", end)
	}
	m.probeUntil(probers, relayed...)
	takeLargePackets(t, m)

	m.block()
	m.probeUntil(probers)
	m.eventually(func() string {
		m.probeUntil(probers)
		if links := m.run("host", "ip", "link"); strings.Contains(links, "gsw0") {
			return "relay link still exists: " + links
		}
		return ""
	})
	if name, _, err := m.ask(client, "tcp", "10.20.0.12:80"); err != nil || name != web(2) {
		t.Errorf("after failback: got %q, %v", name, err)
	}
}

func TestPathIsBlockedWhenVXLANAndWireGuardFail(t *testing.T) {
	t.Parallel()
	for _, ipv6 := range []bool{false, true} {
		m := newCluster(t, 2)
		if ipv6 {
			m.useIPv6()
		}
		m.config = Config{} // probing does not require any network
		m.settle()
		probers := m.probers()
		m.block("meta l4proto udp drop")
		m.probeUntil(probers, "n1>n2 unknown 4789", "n2>n1 unknown 4789")
		m.probeUntil(probers, "n1>n2 blocked 4789", "n2>n1 blocked 4789")

		m.down = 1
		m.settle()
		m.probeUntil(probers, "n2>n1 blocked 4789")
		m.down = 0
		m.settle()
		m.block()
		m.probeUntil(probers)
	}
}

func TestProbesPassPingFilterAndRPFilter(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 2)
	m.settle()
	for _, l := range m.hosts {
		l.run("host", "sysctl", "-qw", "net.ipv4.conf.all.rp_filter=1", "net.ipv4.conf.gsprobe.rp_filter=1", "net.ipv4.conf.all.arp_ignore=2")
		l.run("host", "nft", "table inet f { chain in { type filter hook input priority 0; policy drop; udp dport 4789 accept; }; }")
	}
	p := m.probers()[0]
	m.eventually(func() string {
		if p.round(t.Context()); p.vxlan["n2"].hits == 0 {
			return "no reply from n2"
		}
		return ""
	})
}

func TestUnresponsiveWireGuardPeerIsReported(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, true)
	probers := m.probers()
	m.probeUntil(probers)
	age := func() { // advance time instead of waiting
		for _, p := range probers {
			for _, path := range p.wireGuard {
				path.since = path.since.Add(-silenceBlocked)
			}
		}
	}
	m.block("ip saddr "+hostAt(0)+" ip daddr "+hostAt(1)+" udp dport 51820 drop", "ip saddr "+hostAt(1)+" ip daddr "+hostAt(0)+" udp dport 51820 drop")
	m.eventually(func() string {
		age()
		for _, p := range probers {
			p.round(t.Context())
		}
		want := swarm.PathReport{Node: "n2", State: swarm.PathBlocked, Port: 51820, Encrypted: true}
		if got := m.network.Paths(); len(got) != 1 || got[0] != want {
			return fmt.Sprintf("n1 reports %v", got)
		}
		return ""
	})
	m.block()
	m.probeUntil(probers)
}

func TestRelayPortConflictDoesNotFailSet(t *testing.T) {
	t.Parallel()
	m := newCluster(t, 2)
	m.serve("host", 51820)
	m.settle()
	m.block("udp dport 4789 drop")
	m.probeUntil(m.probers(), "n1>n2 blocked 4789", "n2>n1 blocked 4789")
	m.settle()
	if found, err := m.network.Check(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("Check = %v, %v; want no drift", found, err)
	}
}

// enableNAT simulates a cloud network that gives each host a public address through 1:1 NAT.
func (t *cluster) enableNAT() {
	t.public = true
	t.onWire("sh", "-ec", "ip addr add 10.99.0.254/24 dev br0; sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.br0.send_redirects=0")
	var in, out string
	for i, l := range t.hosts {
		l.run("host", "ip", "route", "add", "default", "via", "10.99.0.254")
		in += fmt.Sprintf("ip daddr %s ip daddr set %s; ", t.endAt(i), hostAt(i))
		out += fmt.Sprintf("ip saddr %s ip saddr set %s; ", hostAt(i), t.endAt(i))
	}
	t.onWire("nft", "table ip cloud { chain in { type filter hook prerouting priority -300; "+in+"}; chain out { type filter hook forward priority 0; "+out+"}; }")
}

func TestNodesBehindNATCarryTraffic(t *testing.T) {
	t.Parallel()
	for _, encrypted := range []bool{false, true} {
		m := newCluster(t, 4)
		m.enableNAT()
		m.openShop(encrypted)
		probers := m.probers()
		m.probeUntil(probers)
		assertReachable(t, m)
		if encrypted {
			continue
		}
		m.onWire("nft", "insert rule ip cloud out ip saddr "+hostAt(0)+" ip daddr "+hostAt(1)+" udp dport 4789 drop")
		m.probeUntil(probers, "n1>n2 relayed 4789", "n2>n1 relayed 4789")
		assertReachable(t, m)
	}
}

func TestAddressOnLoopbackIsNotNAT(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.run("host", "ip", "addr", "add", "192.0.2.9/32", "dev", "lo")
	host, err := l.network.kernel.observe("")
	check(t, err)
	for address, want := range map[string]bool{hostAddress: false, "192.0.2.9": false, "127.0.0.2": false, "192.0.2.10": true} {
		if behindNAT(netip.MustParseAddr(address), host) != want {
			t.Errorf("behindNAT(%s) = %v", address, !want)
		}
	}
}

func TestProbePeersAreBoundedAndSymmetric(t *testing.T) {
	for _, size := range []int{2, 33, 34, 200} {
		var nodes []swarm.AssignedNode
		for i := range size {
			nodes = append(nodes, swarm.AssignedNode{ID: swarm.NodeID(nodeAt(i)), Probe: swarm.ProbeSome})
		}
		nodes = append(nodes, swarm.AssignedNode{ID: "n1-down", Probe: swarm.ProbeSome, Down: true}, swarm.AssignedNode{ID: "n1-older"})
		probed := map[swarm.NodeID]map[swarm.NodeID]bool{}
		for _, node := range nodes[:size] {
			probed[node.ID] = probePeers(node.ID, nodes)
		}
		for node, peers := range probed {
			if len(peers) != min(size-1, 2*probeRing) {
				t.Fatalf("%d nodes: %s probes %d peers", size, node, len(peers))
			}
			for peer := range peers {
				if !probed[peer][node] {
					t.Fatalf("%d nodes: %s probes %s, but not vice versa", size, node, peer)
				}
			}
		}
		nodes[0].Probe = swarm.ProbeAll
		if len(probePeers("n1", nodes)) != size-1 || !probePeers(nodes[size*3/4].ID, nodes)["n1"] {
			t.Errorf("%d nodes: the ProbeAll node does not exchange probes with every other node", size)
		}
	}
}

func TestPathThatDropsLargePacketsIsMeasured(t *testing.T) {
	t.Parallel()
	m := newDualStackShop(t)
	probers := m.probers()
	await := func(want map[swarm.NodeID]int) {
		t.Helper()
		m.eventually(func() string {
			for range 2 * mtuRestRounds {
				probers[0].round(t.Context())
				if got := m.hosts[0].network.OverlayMTU(); got.Default == 1450 && maps.Equal(got.Paths, want) {
					return ""
				}
			}
			return fmt.Sprintf("got %+v, want limits %v", m.hosts[0].network.OverlayMTU(), want)
		})
	}
	m.block("ip daddr " + hostAt(1) + " ip length > 1400 drop")
	await(map[swarm.NodeID]int{swarm.NodeID(nodeAt(1)): 1400 - overhead4})
	m.block()
	await(nil)
}

func TestLostProbesAreNotTakenForASmallMTU(t *testing.T) {
	for lostFrom := range 9 { // the first probe, and one of the bisection
		var s mtuSearch
		for round := range 100 {
			if size := s.next(1450); size > 0 {
				s.observe(size, round > 0 && round != lostFrom)
			}
			if s.limit != 0 {
				t.Fatalf("losing probes 0 and %d gave a limit of %d", lostFrom, s.limit)
			}
		}
	}
}
