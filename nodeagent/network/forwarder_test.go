package network

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// newForwardedShop is a cluster with a shop whose port 8080 is forwarded. Its replicas take connections
// at port 81, where they want the header.
func newForwardedShop(t *testing.T, encrypted bool) *cluster {
	var m *cluster
	if encrypted {
		m = newShopCluster(t, true)
	} else {
		m = newDualStackShop(t)
	}
	for i := 1; i <= 3; i++ {
		m.home(web(i)).serveHeaders(web(i), 81)
	}
	m.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8080, Protocol: swarm.TCP, ProxyHeader: true}}
	m.settle()
	return m
}

// serveHeaders answers each line with the server's name and both addresses of the
// header, and says goodbye once the client has said all.
func (l *lab) serveHeaders(where string, port int) {
	l.t.Helper()
	l.answer(where, port, func(c net.Conn) {
		in := bufio.NewReader(c)
		client, to, err := readHeader(in)
		if err != nil {
			fmt.Fprintf(c, "%s %v", where, err)
			return
		}
		for {
			if _, err := in.ReadString('\n'); err != nil {
				fmt.Fprint(c, "bye")
				return
			}
			fmt.Fprintf(c, "%s %s %s", where, client, to)
		}
	})
}

// readHeader reads what section 2.2 of the PROXY protocol says of TCP.
func readHeader(in io.Reader) (client, to netip.AddrPort, err error) {
	b := make([]byte, 16)
	if _, err := io.ReadFull(in, b); err != nil {
		return client, to, err
	}
	size := map[string]int{
		"\x0D\x0A\x0D\x0A\x00\x0D\x0A\x51\x55\x49\x54\x0A\x21\x11\x00\x0C": 4,
		"\x0D\x0A\x0D\x0A\x00\x0D\x0A\x51\x55\x49\x54\x0A\x21\x21\x00\x24": 16,
	}[string(b)]
	if size == 0 {
		return client, to, fmt.Errorf("%x is no header", b)
	}
	b = make([]byte, 2*size+4)
	if _, err := io.ReadFull(in, b); err != nil {
		return client, to, err
	}
	end := func(i int) netip.AddrPort {
		ip, _ := netip.AddrFromSlice(b[i*size : (i+1)*size])
		port := b[2*(size+i):]
		return netip.AddrPortFrom(ip, uint16(port[0])<<8|uint16(port[1]))
	}
	return end(0), end(1), nil
}

func TestAnApplicationHearsWhoItsClientIs(t *testing.T) {
	t.Parallel()
	for _, encrypted := range []bool{false, true} {
		m := newForwardedShop(t, encrypted)
		for i := range m.hosts {
			ways := []struct{ from, to, client string }{
				{"outside", hostAt(i), outsideClient},
				{"host", "127.0.0.1", "127.0.0.1"},
				{client, hostAt(i), []string{"10.20.0.100", hostAt(0), hostAt(0), hostAt(0)}[i]}, // further away it has its node's
				{"outside", hostAt6(i), outsideClient6},
				{"host", "::1", "::1"},
				{client, hostAt6(i), []string{six("10.20.0.100"), hostAt6(0), hostAt6(0), hostAt6(0)}[i]},
			}
			for _, c := range ways[:3*len(m.sides())] {
				l := m.hosts[i]
				if c.from != "host" {
					l = m.lab
				}
				count := map[string]int{}
				for range 9 {
					conn, err := l.dial(c.from, "tcp", at(c.to, "8080"))
					check(t, err)
					name, seen, err := converse(conn)
					want := fmt.Sprintf("%s %s", at(c.client, fmt.Sprint(conn.LocalAddr().(*net.TCPAddr).Port)), at(c.to, "8080"))
					if err != nil || seen != want {
						t.Errorf("from %s through %s: %s heard %q (%v), want %q", c.from, nodeAt(i), name, seen, err, want)
					}
					count[name]++
					_ = conn.Close()
				}
				if !maps.Equal(count, evenly(3)) {
					t.Errorf("from %s through %s: %v, want 3 each", c.from, nodeAt(i), count)
				}
			}
		}
		if found, err := m.network.Check(t.Context()); err != nil || len(found) > 0 {
			t.Errorf("the kernel differs: %s (%v)", strings.Join(found, "\n"), err)
		}
	}
}

// TestNobodyElseSaysWhoAClientIs: a replica believes the header, so none but
// nodes may send one.
func TestNobodyElseSaysWhoAClientIs(t *testing.T) {
	t.Parallel()
	m := newForwardedShop(t, false)
	hidden := ""
	for _, to := range m.network.want.host.Forwarded {
		hidden = to.String()
	}
	// What a container with CAP_NET_ADMIN can do to reach its node's loopback.
	m.run(client, "ip", "route", "del", "local", "127.0.0.0/8", "dev", "lo", "table", "local")
	m.run(client, "sysctl", "-qw", "net.ipv4.conf.eth0.route_localnet=1", "net.ipv4.conf.all.route_localnet=1")
	m.run(client, "ip", "route", "add", "127.103.0.0/16", "via", "10.20.0.1")
	for _, c := range []struct{ from, to string }{
		{client, "10.20.0.11:81"}, {client, "10.20.0.12:81"}, {client, vip[:strings.Index(vip, ":")] + ":81"}, {client, hidden},
		{client, at(six(replica(1)), "81")}, {client, at(six(replica(2)), "81")}, {client, at(six("10.20.0.2"), "81")},
	} {
		if conn, err := m.dial(c.from, "tcp", c.to); err == nil {
			t.Errorf("%s reaches %s", c.from, c.to)
			_ = conn.Close()
		}
	}
	if name, _, err := m.ask(client, "tcp", "10.20.0.12:80"); err != nil || name != web(2) {
		t.Errorf("at another port %q answers (%v)", name, err)
	}
	if name, _, err := m.ask(web(1), "tcp", "127.0.0.1:81"); err == nil && name != web(1) {
		t.Errorf("%q answers the container itself (%v)", name, err)
	}
}

func TestTheForwarderLetsBothEndsFinish(t *testing.T) {
	t.Parallel()
	m := newForwardedShop(t, false)
	c, err := m.dial("outside", "tcp", hostAt(3)+":8080")
	check(t, err)
	defer c.Close()
	if _, _, err := converse(c); err != nil {
		t.Fatal(err)
	}
	check(t, c.(*net.TCPConn).CloseWrite())
	if said, err := io.ReadAll(c); err != nil || string(said) != "bye" {
		t.Errorf("after the client has said all it hears %q (%v)", said, err)
	}

	// One that was held while its replica leaves goes on; new ones go elsewhere.
	held, err := m.dial("outside", "tcp", hostAt(3)+":8080")
	check(t, err)
	defer held.Close()
	name, _, err := converse(held)
	check(t, err)
	service := &m.config.Services[0]
	for i, b := range service.Backends {
		if string(b.Task) == name {
			service.Others, service.Backends = service.Backends[i:i+1:i+1], append(service.Backends[:i:i], service.Backends[i+1:]...)
			break
		}
	}
	m.settle()
	if got := m.spread("outside", "tcp", hostAt(3)+":8080", 10); got[name] > 0 || len(got) != 2 {
		t.Errorf("%s has left, and the answers are %v", name, got)
	}
	if again, _, err := converse(held); err != nil || again != name {
		t.Errorf("the one that was held hears %q (%v)", again, err)
	}
}

func TestClientsWaitForADaemonThatStartsAgain(t *testing.T) {
	t.Parallel()
	m := newForwardedShop(t, false)
	held, err := m.dial("outside", "tcp", hostAt(0)+":8080")
	check(t, err)
	defer held.Close()
	if _, _, err := converse(held); err != nil {
		t.Fatal(err)
	}

	m.network.Close()
	if _, _, err := converse(held); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a connection that was there ends with %v", err)
	}
	answer := make(chan error)
	go func() {
		answer <- namespace.Enter(m.path("outside"), func() error {
			c, err := net.DialTimeout("tcp", hostAt(0)+":8080", 30*time.Second)
			if err != nil {
				return err
			}
			defer c.Close()
			_, _, err = converse(c)
			return err
		})
	}()
	m.eventually(func() string {
		if waiting := m.run("outside", "ss", "-tnH", "state", "syn-sent"); !strings.Contains(waiting, hostAt(0)+":8080") {
			return "no client is waiting for the daemon: " + waiting
		}
		return ""
	})
	m.open()
	m.settle()
	if err := <-answer; err != nil {
		t.Error(err)
	}

	m.config.Services[0].Ports = nil
	m.settle()
	if _, err := m.dial("outside", "tcp", hostAt(0)+":8080"); !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("once the port is published no more a client hears %v", err)
	}
}

func TestAPortThatAProgramHasIsTakenOnceItIsFree(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, false)
	stop := m.serve("host", 8081)
	m.home(web(1)).serveHeaders(web(1), 81)
	m.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8081, Protocol: swarm.TCP, ProxyHeader: true, PreferLocal: true}}
	m.lab.config = m.partOf(0)
	if reached := m.set(); len(reached.Conflicts) != 1 || reached.Conflicts[0].By != "another process on the node" {
		t.Errorf("the conflicts are %v", reached.Conflicts)
	}
	stop()
	_, err := m.network.Check(t.Context())
	check(t, err)
	if name, _, err := m.ask("outside", "tcp", hostAt(0)+":8081"); err != nil || name != web(1) {
		t.Errorf("%q answers (%v)", name, err)
	}
	busy, err := m.network.Listening()
	if err != nil || slices.ContainsFunc(busy, func(p swarm.Port) bool { return p.Published == 8081 }) {
		t.Errorf("what the proxy has is called busy: %v (%v)", busy, err)
	}
}

// TestNodesPreferTheirOwnReplicas: those that have healthy ones lead to no others.
func TestNodesPreferTheirOwnReplicas(t *testing.T) {
	t.Parallel()
	m := newShopCluster(t, false)
	for i := range m.config.Services[0].Ports {
		m.config.Services[0].Ports[i].PreferLocal = true
	}
	m.settle()
	for i, want := range []map[string]int{{web(1): 6}, {web(2): 6}, {web(3): 6}, evenly(2)} {
		for _, network := range []string{"tcp", "udp"} {
			if got := m.spread("outside", network, hostAt(i)+":8080", 6); !maps.Equal(got, want) {
				t.Errorf("%s through %s: %v, want %v", network, nodeAt(i), got, want)
			}
		}
	}
	m.config.Services[0].Backends = m.config.Services[0].Backends[1:]
	m.settle()
	if got := m.spread("outside", "tcp", hostAt(0)+":8080", 6); !maps.Equal(got, map[string]int{web(2): 3, web(3): 3}) {
		t.Errorf("once its own is gone: %v", got)
	}
}

// TestPortsAreForwardedAfterANewStart: a Network that was destroyed can begin again.
func TestPortsAreForwardedAfterANewStart(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = shop(1)
	l.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8080, Protocol: swarm.TCP, ProxyHeader: true}}
	for _, start := range []string{"first", "second"} {
		l.set()
		l.serveHeaders(web(1), 81)
		if name, _, err := l.ask("outside", "tcp", hostAddress+":8080"); err != nil || name != web(1) {
			t.Errorf("after the %s start %q answers (%v)", start, name, err)
		}
		check(t, l.network.Destroy(t.Context()))
	}
}

// TestAForwardedPortIsOpenToContainers, and nothing else of the node.
func TestAForwardedPortIsOpenToContainers(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = shop(1)
	l.config.Services[0].Ports = []swarm.Port{{Target: 81, Published: 8080, Protocol: swarm.TCP, ProxyHeader: true, Address: hostAddress}}
	l.set()
	l.serveHeaders(web(1), 81)
	if name, _, err := l.ask(client, "tcp", hostAddress+":8080"); err != nil || name != web(1) {
		t.Errorf("%q answers (%v)", name, err)
	}

	const other = "10.99.0.77"
	l.run("host", "ip", "addr", "add", other+"/24", "dev", "eth0")
	check(t, namespace.Enter(l.path("host"), func() error {
		listener, err := net.Listen("tcp", other+":8080")
		if err == nil {
			t.Cleanup(func() { _ = listener.Close() })
		}
		return err
	}))
	for from, open := range map[string]bool{client: false, "outside": true} {
		c, err := l.dial(from, "tcp", other+":8080")
		if err == nil {
			_ = c.Close()
		}
		if open != (err == nil) {
			t.Errorf("from %s to another program at the same port: %v", from, err)
		}
	}
}
