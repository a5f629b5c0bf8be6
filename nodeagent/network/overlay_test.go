package network

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/gitswarm/gitswarm/internal/testutil/privileges"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/trace"
	"github.com/gitswarm/gitswarm/swarm"
)

// A cluster is several hosts on one wire, each with a Network, and a client beside
// them. What its config says holds for all of them; where says on which host
// each task is.
type cluster struct {
	*lab   // the first host's
	hosts  []*lab
	config Config
	where  map[swarm.TaskID]int

	wire    string // path of the namespace between the hosts
	edition uint64 // of the hosts' keys
	six     bool   // the hosts take containers' traffic at IPv6 addresses
	public  bool   // or at addresses that the wire translates
	down    int    // the host that managers hear nothing of; the first never is

	former []swarm.AssignedNode // what the hosts were before their disks were emptied
}

func hostAt(i int) string { return fmt.Sprintf("10.99.0.%d", i+1) }
func nodeAt(i int) string { return fmt.Sprintf("n%d", i+1) }

func hostAt6(i int) string { return fmt.Sprintf("fd99::%d", i+1) }

const (
	outsideClient  = "10.99.0.200"
	outsideClient6 = "fd99::200"
)

// side is how clients see a cluster in one family.
type side struct {
	host     func(int) string
	outside  string
	loopback string
}

// sides are both, if the shop's network has IPv6.
func (t *cluster) sides() []side {
	all := []side{{hostAt, outsideClient, "127.0.0.1"}}
	if t.config.Networks[0].IPv6.Enabled {
		all = append(all, side{hostAt6, outsideClient6, "::1"})
	}
	return all
}

// newCluster has n hosts.
func newCluster(t testing.TB, n int) *cluster {
	t.Helper()
	privileges.Require(t, privileges.Namespaces)
	wire := &linux{dir: filepath.Join(t.TempDir(), "wire")}
	check(t, os.MkdirAll(wire.dir, 0o700))
	check(t, wire.create("wire"))
	t.Cleanup(func() { _ = wire.remove("wire") })

	cluster := &cluster{where: map[swarm.TaskID]int{}, wire: wire.path("wire")}
	for i := range n {
		l := &lab{t: t, dir: t.TempDir()}
		l.spaces = &linux{dir: filepath.Join(l.dir, "lab")}
		check(t, os.MkdirAll(l.spaces.dir, 0o700))
		cluster.hosts = append(cluster.hosts, l)
		l.plug(wire.path("wire"), "host", hostAt(i))
		l.open()
		t.Cleanup(func() {
			check(t, l.network.Destroy(context.Background()))
			l.network.Close()
		})
	}
	cluster.lab = cluster.hosts[0]
	cluster.plug(wire.path("wire"), "outside", outsideClient)
	return cluster
}

// plug makes a namespace and connects it to the wire, which has a bridge.
func (l *lab) plug(wire, name, address string) {
	l.t.Helper()
	check(l.t, l.spaces.create(name))
	l.t.Cleanup(func() { _ = l.spaces.remove(name) })
	other, err := os.Open(l.spaces.path(name))
	check(l.t, err)
	defer other.Close()
	l.handle(wire, func(h *netlink.Handle) {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "br0"
		_ = h.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}) // the first does it
		bridge, err := h.LinkByName("br0")
		check(l.t, err)
		check(l.t, h.LinkSetUp(bridge))
		port := netlink.NewLinkAttrs()
		port.Name, port.MasterIndex, port.Flags = "p"+address[strings.LastIndex(address, ".")+1:], bridge.Attrs().Index, net.FlagUp
		check(l.t, h.LinkAdd(&netlink.Veth{LinkAttrs: port, PeerName: "eth0", PeerNamespace: netlink.NsFd(int(other.Fd()))}))
	})
	l.handle(l.spaces.path(name), func(h *netlink.Handle) {
		eth0, err := h.LinkByName("eth0")
		check(l.t, err)
		check(l.t, h.AddrAdd(eth0, &netlink.Addr{IPNet: ipNet(netip.MustParsePrefix(address + "/24"))}))
		check(l.t, h.LinkSetUp(eth0))
		_, err = h.LinkByName("eth0") // as raise does
		check(l.t, err)
	})
	l.handle(wire, func(h *netlink.Handle) {
		_, err := h.LinkByName("br0")
		check(l.t, err)
	})
}

// settle gives every host its part of the config.
func (t *cluster) settle() {
	t.t.Helper()
	for i, l := range t.hosts {
		l.config = t.partOf(i)
		reached := l.set()
		for task, state := range reached.Endpoints {
			if state.Err != nil {
				t.t.Fatalf("%s on %s: %v", task, nodeAt(i), state.Err)
			}
		}
	}
}

// endAt is where a host takes containers' traffic.
func (t *cluster) endAt(i int) string {
	if t.public {
		return fmt.Sprintf("203.0.113.%d", i+1)
	}
	if t.six {
		return hostAt6(i)
	}
	return hostAt(i)
}

// partOf is what the managers tell one host.
func (t *cluster) partOf(host int) Config {
	part := Config{Node: swarm.NodeID(nodeAt(host)), Nodes: slices.Clone(t.former)}
	for i := range t.hosts {
		part.Nodes = append(part.Nodes, swarm.AssignedNode{ID: swarm.NodeID(nodeAt(i)), DataPath: net.JoinHostPort(t.endAt(i), "4789"),
			Conduit: 51820, Edition: t.edition, Keys: t.hosts[i].network.Keys(), Down: t.down > 0 && t.down == i, Probe: swarm.ProbeSome})
	}
	on := map[swarm.NetworkID]bool{}
	for _, e := range t.config.Endpoints {
		if t.where[e.Task] == host {
			part.Endpoints = append(part.Endpoints, e)
			for _, a := range e.Addresses {
				on[a.Network] = true
			}
		} else {
			part.Neighbors = append(part.Neighbors, swarm.Neighbor{Task: e.Task, Node: swarm.NodeID(nodeAt(t.where[e.Task])), Addresses: e.Addresses, Service: e.Service})
		}
	}
	part.Neighbors = slices.DeleteFunc(part.Neighbors, func(n swarm.Neighbor) bool {
		return !slices.ContainsFunc(n.Addresses, func(a swarm.Address) bool { return on[a.Network] })
	})
	for _, n := range t.config.Networks {
		if on[n.ID] {
			part.Networks = append(part.Networks, n)
		}
	}
	for _, s := range t.config.Services {
		s.Backends = slices.Clone(s.Backends)
		for i, b := range s.Backends {
			s.Backends[i].Node = swarm.NodeID(nodeAt(t.where[b.Task]))
			s.Backends[i].Entrance, s.Backends[i].Entrance6 = entrances(t.config, b)
		}
		s.Others = slices.Clone(s.Others)
		for i, b := range s.Others {
			s.Others[i] = swarm.Backend{Task: b.Task, Node: swarm.NodeID(nodeAt(t.where[b.Task]))}
			s.Others[i].Entrance, s.Others[i].Entrance6 = entrances(t.config, b)
		}
		part.Services = append(part.Services, s)
	}
	return part
}

// home is the lab of a task's host.
func (t *cluster) home(task string) *lab { return t.hosts[t.where[swarm.TaskID(task)]] }

// newShopCluster is a cluster with a shop: a replica on each of three hosts, a client on
// the first, and a fourth host with nothing.
func newShopCluster(t testing.TB, encrypted bool) *cluster {
	m := newCluster(t, 4)
	m.openShop(encrypted)
	if encrypted {
		m.eventually(m.missingHandshake)
	}
	return m
}

// missingHandshake names a tunnel that is not up yet. openShop waits only for those of the first host.
func (t *cluster) missingHandshake() string {
	for i, l := range t.hosts {
		peers, err := l.network.kernel.farEnds(l.network.names.conduit(t.edition))
		if err != nil {
			return err.Error()
		}
		for _, peer := range peers {
			if peer.Handshake.IsZero() {
				return fmt.Sprintf("%s has no handshake with %s", nodeAt(i), peer.Endpoint)
			}
		}
	}
	return ""
}

// openShop starts the replicas of the shop.
func (t *cluster) openShop(encrypted bool) {
	t.t.Helper()
	t.config = shop(3)
	t.config.Networks[0].Encrypted, t.config.Services[0].Encrypted = encrypted, encrypted
	for i := 1; i <= 3; i++ {
		t.where[swarm.TaskID(web(i))] = i - 1
	}
	t.settle()
	for i := 1; i <= 3; i++ {
		t.home(web(i)).serve(web(i), 80)
	}
	for i := 1; encrypted && i <= 3; i++ { // a node whose first greeting is lost greets again after 5 s
		t.eventually(func() string {
			if _, _, err := t.ask(client, "tcp", fmt.Sprintf("10.20.0.%d:80", 10+i)); err != nil {
				return err.Error()
			}
			return ""
		})
	}
}

// inBoth runs a test on a network in clear and on an encrypted one, at once.
func inBoth(t *testing.T, test func(t *testing.T, m *cluster)) {
	t.Parallel()
	t.Run("in clear", func(t *testing.T) {
		t.Parallel()
		test(t, newDualStackShop(t))
	})
	t.Run("encrypted", func(t *testing.T) {
		t.Parallel()
		test(t, newShopCluster(t, true))
	})
}

func TestContainersReachEachOtherOverNodes(t *testing.T) { inBoth(t, reachEachOther) }

func reachEachOther(t *testing.T, m *cluster) {
	for i := 1; i <= 3; i++ {
		for _, network := range []string{"tcp", "udp"} {
			if name, seen, err := m.ask(client, network, fmt.Sprintf("10.20.0.%d:80", 10+i)); err != nil || name != web(i) || seen != "10.20.0.100" {
				t.Errorf("%s to replica %d: %s saw %s (%v)", network, i, name, seen, err)
			}
		}
	}
	for _, from := range []string{client, web(2), web(3)} {
		if got := m.home(from).spread(from, "tcp", vip, 30); !maps.Equal(got, evenly(10)) {
			t.Errorf("from %s to the service: %v, want 10 each", from, got)
		}
	}
	if found, err := m.network.Check(t.Context()); err != nil || len(found) > 0 {
		t.Errorf("the kernel differs: %s (%v)", strings.Join(found, "\n"), err)
	}
}

// TestAMachineThatJoinedAnewIsReached although its old record has its address still.
func TestAMachineThatJoinedAnewIsReached(t *testing.T) { inBoth(t, reachTheRenewed) }

func reachTheRenewed(t *testing.T, m *cluster) {
	for i := range m.hosts {
		lost, err := wgtypes.GeneratePrivateKey()
		check(t, err)
		for _, id := range []string{"a", "z"} { // listed before the new one, and after it
			m.former = append(m.former, swarm.AssignedNode{
				ID: swarm.NodeID(id + nodeAt(i)), DataPath: hostAt(i) + ":4789", Conduit: 51820, Down: true,
				Keys: []swarm.NodeKey{{Public: lost.PublicKey().String()}},
			})
		}
	}
	m.settle()
	reachEachOther(t, m)
	for i := range m.hosts {
		if got := m.spread("outside", "tcp", hostAt(i)+":8080", 30); !maps.Equal(got, evenly(10)) {
			t.Errorf("the port of %s: %v, want 10 each", nodeAt(i), got)
		}
	}
}

// useIPv6 lets the hosts take containers' traffic at IPv6 addresses.
func (t *cluster) useIPv6() {
	t.addIPv6()
	t.six = true
}

// addIPv6 gives the hosts and the outside IPv6 addresses.
func (t *cluster) addIPv6() {
	t.run("outside", "sysctl", "-qw", "net.ipv6.conf.eth0.disable_ipv6=0")
	t.run("outside", "ip", "addr", "add", outsideClient6+"/64", "dev", "eth0", "nodad")
	for i, l := range t.hosts {
		l.run("host", "sysctl", "-qw", "net.ipv6.conf.eth0.disable_ipv6=0")
		l.run("host", "ip", "addr", "add", hostAt6(i)+"/64", "dev", "eth0", "nodad")
	}
	for i, l := range t.hosts { // the kernel answers for a new address only some time after it has taken it
		for j := range t.hosts {
			l.eventually(func() string {
				if said, _ := trace.Echo(t.t.Context(), l.path("host"), hostAt6(j), trace.SmallPacket); !said.OK {
					return fmt.Sprintf("%s does not hear %s by IPv6: %+v", nodeAt(i), nodeAt(j), said)
				}
				return ""
			})
		}
	}
}

func TestNodesMayReachEachOtherByIPv6(t *testing.T) {
	t.Parallel()
	for _, encrypted := range []bool{false, true} {
		m := newCluster(t, 4)
		m.useIPv6()
		m.openShop(encrypted)
		reachEachOther(t, m)
		for _, way := range [][2]string{{"outside", hostAt(3)}, {"host", "127.0.0.1"}, {"host", hostAt(1)}, {client, hostAt(1)}, {client, hostAt(3)}} {
			for _, network := range []string{"tcp", "udp"} {
				if got := m.spread(way[0], network, way[1]+":8080", 30); !maps.Equal(got, evenly(10)) {
					t.Errorf("from %s to %s by %s: %v, want 10 each", way[0], way[1], network, got)
				}
			}
		}
		if got := strings.TrimSpace(m.run("host", "sysctl", "-n", "net.ipv6.conf.all.forwarding")); got != "0" {
			t.Errorf("the host passes IPv6 on, which no network has: %s", got)
		}
	}
}

func TestAPublishedPortAnswersOnEveryNodeAndKeepsTheClientsAddress(t *testing.T) {
	inBoth(t, answerOnEveryNode)
}

func answerOnEveryNode(t *testing.T, m *cluster) {
	for _, s := range m.sides() {
		answerOn(t, m, s)
	}
}

func answerOn(t *testing.T, m *cluster, s side) {
	for i := range m.hosts {
		at := at(s.host(i), "8080")
		for _, network := range []string{"tcp", "udp"} {
			if got := m.spread("outside", network, at, 30); !maps.Equal(got, evenly(10)) {
				t.Errorf("%s to %s: %v, want 10 each", network, at, got)
			}
		}
		for range 3 {
			if _, seen, err := m.ask("outside", "tcp", at); err != nil || seen != s.outside {
				t.Errorf("through %s a replica saw %q (%v), want %s", at, seen, err, s.outside)
			}
		}
		for _, own := range []string{at, net.JoinHostPort(s.loopback, "8080")} {
			if got := m.hosts[i].spread("host", "tcp", own, 30); !maps.Equal(got, evenly(10)) {
				t.Errorf("from %s itself to %s: %v, want 10 each", nodeAt(i), own, got)
			}
		}
		if got := m.spread(client, "tcp", at, 30); !maps.Equal(got, evenly(10)) {
			t.Errorf("from a container to %s: %v, want 10 each", at, got)
		}
	}
}

// TestLargePacketsArrive would hang where something on the way promises more
// than the tunnels carry.
func TestLargePacketsArrive(t *testing.T) { inBoth(t, takeLargePackets) }

func takeLargePackets(t *testing.T, m *cluster) {
	const size = 1 << 20
	var listener net.Listener
	check(t, namespace.Enter(m.home(web(2)).path(web(2)), func() (err error) {
		listener, err = net.Listen("tcp", ":81")
		return err
	}))
	defer listener.Close()
	m.config.Services[0].Ports = append(m.config.Services[0].Ports, swarm.Port{Target: 81, Published: 8081, Protocol: swarm.TCP})
	m.config.Services[0].Backends = m.config.Services[0].Backends[1:2]
	m.settle()
	go func() {
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { // an echo, and both ways are full
				defer c.Close()
				_, _ = io.Copy(c, c)
			}()
		}
	}()

	type way struct{ from, to string }
	ways := []way{{client, "10.20.0.12:81"}}
	for _, s := range m.sides() {
		ways = append(ways, way{"outside", at(s.host(0), "8081")}, way{"outside", at(s.host(3), "8081")})
	}
	for _, c := range ways {
		conn, err := m.dial(c.from, "tcp", c.to)
		check(t, err)
		check(t, conn.SetDeadline(time.Now().Add(time.Minute)))
		go func() {
			_, _ = conn.Write(make([]byte, size))
			_ = conn.(*net.TCPConn).CloseWrite()
		}()
		if n, err := io.Copy(io.Discard, conn); err != nil || n != size {
			t.Errorf("from %s to %s: %d bytes came back (%v)", c.from, c.to, n, err)
		}
		_ = conn.Close()
	}
}

func TestConnectionsToADrainedReplicaOnAnotherNodeFinish(t *testing.T) {
	t.Parallel()
	m := newDualStackShop(t)
	for _, s := range m.sides() {
		finishDrained(t, m, s)
	}
}

func finishDrained(t *testing.T, m *cluster, s side) {
	service := &m.config.Services[0]
	all := service.Backends
	defer func() { service.Backends = all }()
	service.Backends = all[1:2]
	m.settle()
	for _, through := range []int{0, 3} { // one that has the network, and one that does not
		conn, err := m.dial("outside", "tcp", at(s.host(through), "8080"))
		check(t, err)
		defer conn.Close()
		if name, _, err := converse(conn); err != nil || name != web(2) {
			t.Fatalf("through %s: %s, %v", nodeAt(through), name, err)
		}
		service.Backends, service.Others = all[:1], all[1:2]
		m.settle()
		if name, _, err := converse(conn); err != nil || name != web(2) {
			t.Errorf("through %s, after it was drained: %s, %v", nodeAt(through), name, err)
		}
		service.Backends, service.Others = all[1:2], nil
		m.settle()
	}

	// This host hears of it later than that of the replica.
	m.hosts[1].config.Services[0].Backends = nil
	m.hosts[1].set()
	if name, _, err := m.ask("outside", "tcp", at(s.host(0), "8080")); err != nil || name != web(2) {
		t.Errorf("before this host heard that it is drained: %s, %v", name, err)
	}
}

func TestAnAddressIsFoundOnItsNewNode(t *testing.T) { inBoth(t, findTheMoved) }

func findTheMoved(t *testing.T, m *cluster) {
	moved := swarm.TaskID(web(2))
	for _, to := range []int{0, 3, 1} {
		m.where[moved] = to
		m.settle()
		m.home(web(2)).serve(web(2), 80)
		for _, from := range []string{client, web(3)} {
			if name, _, err := m.home(from).ask(from, "tcp", "10.20.0.12:80"); err != nil || name != web(2) {
				t.Errorf("on %s, %s finds %q (%v)", nodeAt(to), from, name, err)
			}
		}
	}
}

func TestRepairsTunnelsAndRoutes(t *testing.T) {
	t.Parallel()
	m := newDualStackShop(t)
	tunnel := m.network.names.tunnel("shop/default")
	m.run("host", "ip", "link", "set", tunnel, "address", "02:67:b4:73:8e:1d") // the kernel may draw this one
	if found, err := m.network.Check(t.Context()); err != nil || strings.Contains(strings.Join(found, "\n"), "fdb del") {
		t.Errorf("the tunnel's own hardware address is taken for a replica's: %v (%v)", found, err)
	}
	for _, damage := range []string{
		"ip neigh del 10.20.0.12 dev " + tunnel,
		"bridge fdb del 02:67:0a:14:00:0c dev " + tunnel + " self",
		"bridge fdb del 02:67:0a:14:00:0c dev " + tunnel + " master",
		"ip link set " + tunnel + " nomaster",
		"ip link del " + tunnel,
		"ip route del 10.20.0.12 dev gsmesh",
		"ip link del gsmesh",
		fmt.Sprintf("ip rule del pref %d", rulePriority),
		"ip -6 route del fd00:20::a14:c dev gsmesh",
		"ip -6 route del local 100::1 dev gsmesh table local",
		"ip neigh del fe80::a63:2 dev gsmesh",
		"sysctl -qw net.ipv6.conf.gsmesh.disable_ipv6=1",
		"nft flush chain ip6 gitswarm_gs replies",
		"nft flush map ip6 gitswarm_gs origins",
		fmt.Sprintf("ip -6 rule del pref %d", rulePriority),
	} {
		m.run("host", "sh", "-c", damage)
		found, err := m.network.Check(t.Context())
		if err != nil || len(found) == 0 {
			t.Errorf("after %q it finds %v (%v)", damage, found, err)
		}
		if again, err := m.network.Check(t.Context()); err != nil || len(again) > 0 {
			t.Errorf("after %q it does not repair %v (%v)", damage, again, err)
		}
		if got := m.spread(client, "tcp", vip, 3); !maps.Equal(got, evenly(1)) {
			t.Errorf("after %q: %v", damage, got)
		}
		for _, s := range m.sides() {
			for from, to := range map[string]string{"outside": s.host(0), "host": s.loopback} {
				if got := m.spread(from, "tcp", at(to, "8080"), 3); !maps.Equal(got, evenly(1)) {
					t.Errorf("after %q, from %s to %s: %v", damage, from, to, got)
				}
			}
		}
	}
}

func TestLeavesNoRuleAndNoRoute(t *testing.T) { inBoth(t, leaveNothing) }

func leaveNothing(t *testing.T, m *cluster) {
	before := m.run("host", "ip", "rule")
	if !strings.Contains(before, fmt.Sprint(rulePriority)) {
		t.Fatalf("there are no rules to leave: %s", before)
	}
	m.config = Config{}
	m.settle()
	m.run("host", "ip", "link", "del", m.network.names.probeLink()) // it stays while there are other nodes
	for _, command := range []string{"ip rule", "ip route show table all", "ip -6 rule", "ip -6 route show table all", "ip link"} {
		if left := m.run("host", strings.Fields(command)...); strings.Contains(left, "gs") || strings.Contains(left, fmt.Sprint(rulePriority)) {
			t.Errorf("%s shows\n%s", command, left)
		}
	}
}

// inject sends a frame to the end of a tunnel at a host's address.
func (l *lab) inject(from, at string, vni uint32, frame []byte) error {
	return namespace.Enter(l.path(from), func() error {
		c, err := net.Dial("udp", net.JoinHostPort(at, "4789"))
		if err != nil {
			return err
		}
		defer c.Close()
		_, err = c.Write(tunnelled(vni, frame))
		return err
	})
}

// tunnelled is a frame in VXLAN.
func tunnelled(vni uint32, frame []byte) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{0x08, 0, 0, 0}, vni<<8), frame...)
}

// TestOnePortOfAClientServesForTwoNodes: the client's connections differ by the
// node that they go to, and are the same for the replica that both lead to.
func TestOnePortOfAClientServesForTwoNodes(t *testing.T) { inBoth(t, tellNodesApart) }

func tellNodesApart(t *testing.T, m *cluster) {
	m.config.Services[0].Backends = m.config.Services[0].Backends[2:]
	m.settle()
	for _, s := range m.sides() {
		tellApart(t, m, s)
	}
}

func tellApart(t *testing.T, m *cluster, s side) {
	for _, network := range []string{"tcp", "udp"} {
		var open []net.Conn
		for i := range m.hosts {
			dialer := net.Dialer{Timeout: 2 * time.Second, LocalAddr: &net.TCPAddr{Port: 5555}}
			if network == "udp" {
				dialer.LocalAddr = &net.UDPAddr{Port: 5555}
			}
			dialer.Control = func(_, _ string, c syscall.RawConn) (err error) {
				return errors.Join(c.Control(func(fd uintptr) {
					err = errors.Join(unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1))
				}), err)
			}
			check(t, namespace.Enter(m.path("outside"), func() error {
				c, err := dialer.Dial(network, at(s.host(i), "8080"))
				open = append(open, c)
				return err
			}))
		}
		for i, c := range open {
			if name, seen, err := converse(c); err != nil || name != web(3) || seen != s.outside {
				t.Errorf("%s through %s: %s saw %s (%v)", network, nodeAt(i), name, seen, err)
			}
			_ = c.Close()
		}
	}
}
