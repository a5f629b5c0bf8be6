package network

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/miekg/dns"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/trace"
	"github.com/gitswarm/gitswarm/swarm"
)

// six is the IPv6 address that follows from one of the shop's.
func six(four string) string {
	return dual("fd00:20::/64", "10.20.0.1").Address(swarm.Address{IP: four}).String()
}

func at(ip string, port string) string { return net.JoinHostPort(ip, port) }

// newDualStackShop is newShopCluster with IPv6.
func newDualStackShop(t *testing.T) *cluster {
	m := newShopCluster(t, false)
	m.addIPv6()
	m.config.Networks[0].IPv6 = dual("fd00:20::/64", "10.20.0.1")
	m.settle()
	return m
}

func TestContainersReachEachOtherByIPv6OverNodes(t *testing.T) {
	t.Parallel()
	m := newDualStackShop(t)
	for i := 1; i <= 3; i++ { // first packets wait for neither neighbours nor addresses
		for k := 1; k <= 3; k++ {
			for _, network := range []string{"tcp", "udp"} {
				name, seen, err := m.home(web(i)).askAtOnce(web(i), network, at(six(replica(k)), "80"))
				if want := six(replica(i)); err != nil || name != web(k) || seen != want && i != k {
					t.Errorf("from %s to %s by %s: %q saw %s, want %s (%v)", web(i), web(k), network, name, seen, want, err)
				}
			}
		}
	}

	for _, network := range []string{"tcp", "udp"} {
		if got := m.spread(client, network, at(six("10.20.0.2"), "80"), 9); len(got) != 3 || got[web(1)] != 3 {
			t.Errorf("the virtual address spreads %s as %v", network, got)
		}
	}
	if err := m.fill(client, at(six(replica(2)), "80"), 1450); err != nil {
		t.Errorf("a full packet is lost: %v", err)
	}
	if got := m.run("host", "ip", "-6", "neigh", "show", "dev", m.network.names.tunnel("shop/default")); strings.Contains(got, "REACHABLE") || strings.Count(got, "PERMANENT") != 2 {
		t.Errorf("the tunnel has learned something:\n%s", got)
	}
}

// fill sends a datagram that makes a whole packet of that size, and waits for the
// answer.
func (l *lab) fill(where, to string, size int) error {
	c, err := l.dial(where, "udp", to)
	if err != nil {
		return err
	}
	defer c.Close()
	raw, err := c.(*net.UDPConn).SyscallConn()
	check(l.t, err)
	check(l.t, raw.Control(func(socket uintptr) {
		check(l.t, unix.SetsockoptInt(int(socket), unix.IPPROTO_IPV6, unix.IPV6_DONTFRAG, 1))
	}))
	if _, err := c.Write(make([]byte, size-48)); err != nil { // headers of IPv6 and UDP
		return err
	}
	_ = c.SetReadDeadline(time.Now().Add(2 * time.Second))
	_, err = c.Read(make([]byte, 256))
	return err
}

func replica(i int) string { return "10.20.0.1" + string(rune('0'+i)) }

func TestAnswersIPv6AddressesWhereTheyAreShared(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = parseConfig(t, `
		network shop/back 10.19.0.0/24 10.19.0.1
		network shop/default 10.20.0.0/24 10.20.0.1 fd00:20::/64
		task shop/web.1.aaaaaa shop/back=10.19.0.11 shop/default=10.20.0.11
		task shop/web.2.aaaaaa shop/back=10.19.0.12 shop/default=10.20.0.12
		task shop/client.1.bbbbbb shop/default=10.20.0.100 shop/back=10.19.0.100
		task shop/old.1.aaaaaa shop/back=10.19.0.13
		service shop/web shop/back=10.19.0.2 shop/default=10.20.0.2 shop/web.1.aaaaaa shop/web.2.aaaaaa
		service shop/rr dnsrr shop/web.1.aaaaaa shop/web.2.aaaaaa
		service shop/old shop/back=10.19.0.3 shop/old.1.aaaaaa`)
	l.config.Services[0].Backends[1].Addresses = slices.Clone(l.config.Services[0].Backends[1].Addresses)
	l.config.Services[0].Backends[1].Addresses[1].IP6 = "fd00:20::9" // a fixed one
	l.config.Upstream = []string{"127.0.0.1:9"}                      // nobody
	l.set()
	for _, c := range []struct {
		where, name, want string
		kind              uint16
	}{
		{client, "web", "NOERROR fd00:20::a14:2", dns.TypeAAAA},
		{client, "web", "NOERROR 10.19.0.2", dns.TypeA},
		{client, "tasks.web", "NOERROR fd00:20::9 fd00:20::a14:b", dns.TypeAAAA},
		{client, "rr", "NOERROR fd00:20::a14:b fd00:20::a14:c", dns.TypeAAAA},
		{client, "web.2", "NOERROR fd00:20::9", dns.TypeAAAA},
		{client, "old", "NOERROR", dns.TypeAAAA},
		{client, reverse("fd00:20::a14:b"), "NOERROR web.1.shop.", dns.TypePTR},
		{client, reverse("fd00:20::a14:2"), "NOERROR web.shop.", dns.TypePTR},
		{client, reverse("fd00:20::77"), "NXDOMAIN", dns.TypePTR},
		{client, "_80._tcp.tasks.web", "NOERROR web.1.shop.80 web.2.shop.80", dns.TypeSRV},
		{"shop/old.1.aaaaaa", "web", "NOERROR", dns.TypeAAAA}, // which has no IPv6
	} {
		if got := l.lookup(c.where, c.name, c.kind); got != c.want {
			t.Errorf("%s asks for %s %s: %s, want %s", c.where, c.name, dns.TypeToString[c.kind], got, c.want)
		}
	}
	if got := l.run("shop/old.1.aaaaaa", "ip", "-6", "addr", "show", "dev", "eth0"); got != "" {
		t.Errorf("a container without an IPv6 network has %s", got)
	}
	if state := l.set().Endpoints[client]; !strings.Contains(string(state.Hosts), "fd00:20::a14:64\t") {
		t.Errorf("its own name has no IPv6 address:\n%s", state.Hosts)
	}
}

// reverse is the name that an address is asked by (RFC 3596 section 2.5).
func reverse(ip string) string {
	name, _ := dns.ReverseAddr(ip)
	return name
}

// dualOutside gives the host and the outside IPv6 addresses: fd99::1 and fd99::2.
func (l *lab) dualOutside() {
	l.t.Helper()
	for i, where := range []string{"host", "outside"} {
		l.run(where, "sysctl", "-qw", "net.ipv6.conf.eth0.disable_ipv6=0")
		l.give6(where, fmt.Sprintf("fd99::%d", i+1))
	}
}

// give6 gives eth0 an address, and waits until the kernel has taken it in: see
// awaitAddress.
func (l *lab) give6(where, address string) {
	l.t.Helper()
	l.run(where, "ip", "addr", "add", address+"/64", "dev", "eth0", "nodad")
	l.eventually(func() string {
		if to := l.run(where, "ip", "-6", "route", "get", address); !strings.HasPrefix(to, "local ") {
			return where + " has not taken in " + address + ": " + to
		}
		return ""
	})
}

// TestIPv6NetworksAreKeptApart is TestNetworksAreKeptApart with other addresses.
func TestIPv6NetworksAreKeptApart(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.dualOutside()
	l.config = parseConfig(t, `
		network shop/default 10.20.0.0/24 10.20.0.1 fd00:20::/64
		network blog/default 10.21.0.0/24 10.21.0.1 fd00:21::/64
		network blog/closed 10.22.0.0/24 10.22.0.1 internal fd00:22::/64
		task shop/web.1.aaaaaa shop/default=10.20.0.11
		task shop/client.1.bbbbbb shop/default=10.20.0.100 host-gateway
		task blog/web.1.aaaaaa blog/default=10.21.0.11
		task blog/db.1.aaaaaa blog/closed=10.22.0.11
		service blog/web blog/default=10.21.0.2 8080:80/tcp blog/web.1.aaaaaa
		service blog/db blog/closed=10.22.0.2 8090:80/tcp blog/db.1.aaaaaa`)
	l.set()
	for _, where := range []string{"shop/web.1.aaaaaa", "blog/web.1.aaaaaa", "blog/db.1.aaaaaa", "outside"} {
		l.serve(where, 80)
	}
	l.serve("host", 81)
	l.serve("host", 2380)
	l.run("outside", "ip", "addr", "add", "fd00:ec2::254/128", "dev", "lo")
	l.run("host", "ip", "route", "add", "fd00:ec2::254", "via", "fd99::2")
	l.run("outside", "ip", "route", "add", "fd00:20::/30", "via", "fd99::1")

	for _, c := range []struct{ from, to, chain string }{
		{"shop/web.1.aaaaaa", "[fd00:21::a15:b]:80", "forward"}, // another network's container
		{"shop/web.1.aaaaaa", "[fd00:21::a15:2]:80", ""},        // another network's VIP: nobody has it
		{"shop/web.1.aaaaaa", "[fd00:21::a15:1]:81", "input"},   // another network's gateway
		{client, "[fd00:21::a15:1]:81", "input"},
		{"shop/web.1.aaaaaa", "[fd00:20::a14:1]:81", "input"}, // the node's own services
		{"shop/web.1.aaaaaa", "[fd99::1]:81", "input"},
		{"shop/web.1.aaaaaa", "[fd00:22::a16:b]:80", "forward"},
		{"shop/web.1.aaaaaa", "[fd00:ec2::254]:80", "forward"},
		{"blog/db.1.aaaaaa", "[fd00:22::a16:1]:81", "input"}, // an internal network: not even the node
		{"blog/db.1.aaaaaa", "[fd99::1]:81", "input"},
		{"blog/db.1.aaaaaa", "[fd99::2]:80", "forward"},
		{"blog/db.1.aaaaaa", "[fd99::1]:8080", "forward"}, // not even a published port
		{"outside", "[fd00:20::a14:b]:80", "forward"},     // nobody routes in
		{"outside", "[fd00:22::a16:b]:80", "forward"},
	} {
		if name, _, err := l.askAtOnce(c.from, "tcp", c.to); err == nil {
			t.Errorf("%s reached %s: %s", c.from, c.to, name)
		}
		if c.chain == "" {
			continue
		}
		l.run("host", "nft", "flush", "chain", "ip6", "gitswarm_gs", c.chain)
		if _, _, err := l.ask(c.from, "tcp", c.to); err != nil {
			t.Errorf("without chain %s %s does not reach %s either, so the test shows nothing: %v", c.chain, c.from, c.to, err)
		}
		l.repaired("chain " + c.chain + " was flushed")
	}
	for _, c := range []struct{ from, to, want, seen string }{
		{"shop/web.1.aaaaaa", "[fd99::2]:80", "outside", "fd99::1"}, // masqueraded
		{client, "[fd99::1]:81", "host", "fd00:20::a14:64"},         // the node's own services
		{"shop/web.1.aaaaaa", "[fd99::1]:2380", "host", "fd00:20::a14:b"},
		{"shop/web.1.aaaaaa", "[fd99::1]:8080", "blog/web.1.aaaaaa", "fd00:20::a14:b"},
		{"outside", "[fd99::1]:8090", "blog/db.1.aaaaaa", "fd99::2"}, // a published port of an internal network
	} {
		if name, seen, err := l.ask(c.from, "tcp", c.to); err != nil || name != c.want || seen != c.seen {
			t.Errorf("from %s to %s: %s saw %s (%v), want %s to see %s", c.from, c.to, name, seen, err, c.want, c.seen)
		}
	}
	if answer, _ := trace.Echo(t.Context(), l.path(web(1)), "fd99::1", trace.SmallPacket); !answer.OK {
		t.Errorf("the node does not answer pings: %s", answer.Why)
	}
}

// TestWhatStandsForTheLoopbackLeadsNobodyThere: replies to the node's own clients at
// ::1 go by an address that others can send to.
func TestWhatStandsForTheLoopbackLeadsNobodyThere(t *testing.T) {
	t.Parallel()
	l := newDualShop(t)
	var listener net.Listener
	check(t, namespace.Enter(l.path("host"), func() (err error) {
		listener, err = net.Listen("tcp", "[::1]:81")
		return err
	}))
	defer listener.Close()
	l.run("outside", "ip", "route", "add", "100::1", "via", "fd99::1")
	for _, from := range []string{client, "outside"} {
		if _, err := l.dial(from, "tcp", "[100::1]:81"); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("from %s: %v", from, err)
		}
	}
	l.run("host", "nft", "add rule ip6 gitswarm_gs home ip6 daddr 100::1 ip6 daddr set ::1")
	if _, err := l.dial(client, "tcp", "[100::1]:81"); errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("without asking whether it is a reply it is refused too, so the test shows nothing")
	}
}

func TestOnlyCallersConnectByIPv6(t *testing.T) {
	t.Parallel()
	l := newLab(t)
	l.config = parseConfig(t, `
		network shop/default 10.20.0.0/24 10.20.0.1 fd00:20::/64
		network infra/shared 10.21.0.0/24 10.21.0.1 strict fd00:21::/64
		task shop/web.1.aaaaaa shop/default=10.20.0.11 infra/shared=10.21.0.11
		task shop/db.1.aaaaaa shop/default=10.20.0.12 only shop/web
		task shop/mail.1.aaaaaa shop/default=10.20.0.13
		task blog/web.1.aaaaaa infra/shared=10.21.0.14
		service shop/web shop/default=10.20.0.2 infra/shared=10.21.0.2 shop/web.1.aaaaaa
		service shop/db shop/default=10.20.0.3 shop/db.1.aaaaaa`)
	l.set()
	for _, e := range l.config.Endpoints {
		l.serve(string(e.Task), 80)
	}
	for _, to := range []string{"[fd00:20::a14:3]:80", "[fd00:20::a14:c]:80"} { // by its virtual address, and its own
		l.reaches(true, web(1), to)
		l.reaches(false, mailer, to)
		l.reaches(true, database, to) // itself
	}
	l.reaches(true, mailer, "[fd00:20::a14:2]:80")   // web says nothing of callers
	l.reaches(false, blogger, "[fd00:21::a15:2]:80") // but this network is strict
	l.reaches(true, database, "[fd00:20::a14:d]:80") // who is closed may call others
	usage, err := l.network.Usage(t.Context())
	check(t, err)
	for _, u := range usage {
		if u.Service == "shop/db" && (u.Refused == 0 || u.Networks[0].Connections == 0) {
			t.Errorf("of IPv6 nothing is counted: %+v", u)
		}
	}
}

// TestAMachineThatPassesIPv6OnStillHearsItsRouter: it would otherwise lose its own
// way out, if it has that from one.
func TestAMachineThatPassesIPv6OnStillHearsItsRouter(t *testing.T) {
	t.Parallel()
	l := newShop(t)
	says := func() string {
		return strings.Join(strings.Fields(l.run("host", "sysctl", "-n", "net.ipv6.conf.all.forwarding", "net.ipv6.conf.eth0.accept_ra")), " ")
	}
	if got := says(); got != "0 1" {
		t.Fatalf("without IPv6 networks it says %s", got)
	}
	l.config.Networks[0].IPv6 = dual("fd00:20::/64", "10.20.0.1")
	l.set()
	if got := says(); got != "1 2" {
		t.Errorf("with one it says %s", got)
	}
	l.run("host", "sysctl", "-qw", "net.ipv6.conf.all.forwarding=0")
	l.repaired("forwarding was turned off")
	check(t, l.network.Destroy(t.Context()))
	if got := says(); got != "0 2" { // which means the same as 1 then
		t.Errorf("once all is gone it says %s", got)
	}
}
