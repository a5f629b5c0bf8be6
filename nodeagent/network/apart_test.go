package network

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/trace"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestNothingGetsThrough tries each way past the borders between networks, and
// tries it again without what closes it.
func TestNothingGetsThrough(t *testing.T) {
	t.Run("nodes by IPv4", func(t *testing.T) { keepsApart(t, newSeparateStacks(t, false), "ip") })
	t.Run("nodes by IPv6", func(t *testing.T) { keepsApart(t, newSeparateStacks(t, true), "ip6") })
}

// keepsApart is told the family that the nodes speak.
func keepsApart(t *testing.T, d *separateStacks, family string) {
	bridge := d.network.names.bridge("shop/default")
	const shop, blog, closed = "shop/web.1.aaaaaa", "blog/web.1.aaaaaa", "blog/db.1.aaaaaa"
	guard, outward := "nft flush chain "+family+" gitswarm_gs guard", "nft flush chain "+family+" gitswarm_gs outward"

	for _, c := range []struct {
		what    string
		through func() bool // tries it
		without string      // takes away what stops it; empty means that there is no way at all
	}{
		{"a container to another stack", d.asks(shop, "10.21.0.11:80"), "forward"},
		{"a container to another stack on another node", d.asks(blog, "10.20.0.12:80"), "forward"},
		{"a container to another stack's virtual address", d.asks(shop, "10.21.0.2:80"), ""},
		{"a container to services of its node", d.asks(shop, hostAt(0)+":81"), "input"},
		{"a container to services at its gateway", d.asks(shop, "10.20.0.1:81"), "input"},
		{"a container to its node by another network's gateway", d.asks(shop, "10.21.0.1:81"), "input"},
		{"a container that names its node to it by another network's gateway", d.asks(client, "10.21.0.1:81"), "input"},
		{"a container to an internal network", d.asks(shop, "10.22.0.11:80"), "forward"},
		{"a container to a cloud's credentials", d.asks(shop, "169.254.169.254:81"), "forward"},
		{"a container to credentials on its own node", d.asks(shop, "169.254.170.2:81"), "input"},

		{"an internal network to the outside", d.asks(closed, outsideClient+":82"), "forward"},
		{"an internal network to a cloud's credentials", d.asks(closed, "169.254.169.254:81"), "forward"},
		{"an internal network to a published port", d.asks(closed, hostAt(0)+":8080"), "forward"},
		{"an internal network to services of its node", d.asks(closed, hostAt(0)+":81"), "input"},
		{"an internal network to services at its gateway", d.asks(closed, "10.22.0.1:81"), "input"},

		{"the outside to a container", d.asks("outside", "10.20.0.11:80"), "forward"},
		{"the outside to an internal network", d.asks("outside", "10.22.0.11:80"), "forward"},
		{"the outside to a network's tunnel", d.injects(d.lab, "outside", d.endAt(0), web(1)), guard},
		{"the outside to a network's tunnel in fragments", d.injectsInPieces(web(1)), guard},
		{"a container to its network's tunnel", d.injects(d.hosts[1], web(2), d.endAt(0), web(1)), guard + " && " + outward},
		{"a container to a tunnel that its node has no end of", d.injects(d.hosts[1], web(2), d.endAt(0), closed), outward},
		{"a container to a tunnel by a node's other address", d.injects(d.hosts[1], web(2), d.other, closed), guard},
		{"the outside to an encrypted network in clear", d.answers("vault/web.1.aaaaaa", "10.23.0.12"), "entering"},

		{"a neighbour's IP address", d.says(withSource(frame("10.20.0.12", "10.20.0.11", "forged"), "10.20.0.100"), shop), "nft delete table bridge gitswarm_gs"},
		{"a neighbour's hardware address", d.says(withSource(frame("10.20.0.100", "10.20.0.11", "forged"), "10.20.0.12"), shop), "nft delete table bridge gitswarm_gs"},
		{"a neighbour's addresses", d.says(frame("10.20.0.12", "10.20.0.11", "forged"), shop), "nft delete table bridge gitswarm_gs"},
		{"a neighbour's addresses behind a VLAN tag", d.says(tagged(frame("10.20.0.12", "10.20.0.11", "forged")), shop), "nft delete table bridge gitswarm_gs"},
		{"the gateway's addresses", d.says(frame("10.20.0.1", "10.20.0.11", "forged"), shop), "nft delete table bridge gitswarm_gs"},
		{"a node's addresses by LLDP", d.says(toGroup(frame(hostAt(1), hostAt(0), "forged"), 0x0e), "host"), "ip link set " + bridge + " type bridge group_fwd_mask 0"},
		{"a node's addresses by LACP", d.says(toGroup(frame(hostAt(1), hostAt(0), "forged"), 0x02), "host"), "nft flush chain bridge gitswarm_gs reserved"},
	} {
		if c.through() {
			t.Errorf("%s gets through", c.what)
		}
		if c.without == "" {
			continue
		}
		if !strings.Contains(c.without, " ") {
			c.without = "nft flush chain ip gitswarm_gs " + c.without
		}
		for _, l := range d.hosts {
			l.run("host", "sh", "-c", c.without)
		}
		if !c.through() {
			t.Errorf("%s does not get through after %q either, so the test shows nothing", c.what, c.without)
		}
		for _, l := range d.hosts {
			l.repaired(c.without)
		}
	}
}

// TestWhatIsOpen is the other half: who may reach what, and as whom.
func TestWhatIsOpen(t *testing.T) {
	t.Run("nodes by IPv4", func(t *testing.T) { staysOpen(t, newSeparateStacks(t, false)) })
	t.Run("nodes by IPv6", func(t *testing.T) { staysOpen(t, newSeparateStacks(t, true)) })
}

func staysOpen(t *testing.T, d *separateStacks) {
	for _, c := range []struct{ what, from, to, answers, seen string }{
		{"the outside, as the node", web(1), outsideClient + ":82", "outside", hostAt(0)},
		{"the node's own services, once it is named", client, hostAt(0) + ":81", "host", "10.20.0.100"},
		{"the node's own services at the gateway, once it is named", client, "10.20.0.1:81", "host", "10.20.0.100"},
		{"the users' API", web(1), hostAt(0) + ":2380", "host", "10.20.0.11"},
		{"another stack's published port", web(1), hostAt(0) + ":8080", "blog/web.1.aaaaaa", "10.20.0.11"},
		{"a published port of an internal network", "outside", hostAt(0) + ":8090", "blog/db.1.aaaaaa", outsideClient},
	} {
		if name, seen, err := d.ask(c.from, "tcp", c.to); err != nil || name != c.answers || seen != c.seen {
			t.Errorf("%s: %s saw %s (%v), want %s to see %s", c.what, name, seen, err, c.answers, c.seen)
		}
	}
	if answer, _ := trace.Echo(t.Context(), d.path(web(1)), hostAt(0), trace.SmallPacket); !answer.OK {
		t.Errorf("the node does not answer pings: %s", answer.Why)
	}
}

// separateStacks is a cluster of two hosts with stacks that have nothing to do with each
// other, and credentials of a cloud.
type separateStacks struct {
	*cluster
	heard   map[string]func() string
	outside string // the outside's address, of the family that the nodes speak, as the next
	other   string // one that the first host has beside that for containers' traffic
}

func newSeparateStacks(t *testing.T, six bool) *separateStacks {
	d := &separateStacks{cluster: newCluster(t, 2), heard: map[string]func() string{}, outside: outsideClient, other: "10.99.0.77"}
	if six {
		d.useIPv6()
		d.outside, d.other = outsideClient6, "fd99::77"
		d.give6("host", d.other)
	} else {
		d.run("host", "ip", "addr", "add", d.other+"/24", "dev", "eth0")
	}
	d.config = parseConfig(t, `
		network shop/default 10.20.0.0/24 10.20.0.1 fd00:20::/64 4097
		network blog/default 10.21.0.0/24 10.21.0.1 4098
		network blog/closed 10.22.0.0/24 10.22.0.1 internal 4099
		network vault/default 10.23.0.0/24 10.23.0.1 encrypted 4100
		task shop/web.1.aaaaaa shop/default=10.20.0.11
		task shop/web.2.aaaaaa shop/default=10.20.0.12
		task shop/client.1.bbbbbb shop/default=10.20.0.100 host-gateway
		task blog/web.1.aaaaaa blog/default=10.21.0.11
		task blog/web.2.aaaaaa blog/default=10.21.0.12
		task blog/db.1.aaaaaa blog/closed=10.22.0.11
		task vault/web.1.aaaaaa vault/default=10.23.0.11
		task vault/web.2.aaaaaa vault/default=10.23.0.12
		service blog/web blog/default=10.21.0.2 8080:80/tcp blog/web.1.aaaaaa
		service blog/db blog/closed=10.22.0.2 8090:80/tcp blog/db.1.aaaaaa`)
	for _, e := range d.config.Endpoints {
		d.where[e.Task] = (e.Slot - 1) % len(d.hosts)
	}
	d.settle()
	for _, e := range d.config.Endpoints {
		d.home(string(e.Task)).serve(string(e.Task), 80)
	}
	d.serve("outside", 82)
	d.run("outside", "ip", "route", "add", "10.20.0.0/14", "via", hostAt(0))

	for _, l := range d.hosts {
		l.run("host", "sysctl", "-qw", "net.ipv4.icmp_ratelimit=0") // ms: who is refused seven times in a row would be told later
	}
	d.serve("host", 81)
	d.serve("host", 2380)
	d.run("host", "ip", "addr", "add", "169.254.170.2/32", "dev", "lo")
	d.hosts[1].serve("host", 81)
	d.hosts[1].run("host", "ip", "addr", "add", "169.254.169.254/32", "dev", "lo")
	d.run("host", "ip", "route", "add", "169.254.169.254", "via", hostAt(1))
	for _, where := range []string{web(1), "blog/db.1.aaaaaa", "host"} {
		d.heard[where] = d.hear(where)
	}
	return d
}

// asks connects. Who may not must not be kept waiting.
func (d *separateStacks) asks(from, to string) func() bool {
	return func() bool {
		err := d.home(from).withoutWaiting(from, to, func() error {
			c, err := d.home(from).dial(from, "tcp", to)
			if err == nil {
				_ = c.Close()
			}
			return err
		})
		return err == nil
	}
}

// forged reports whether a forged datagram was heard before the honest one that
// was sent behind it, and waits for both.
func (d *separateStacks) forged(where string) bool {
	forged := d.heard[where]() == "forged"
	if forged {
		d.heard[where]()
	}
	return forged
}

// says has a container send a frame, and behind it an honest one.
func (d *separateStacks) says(f []byte, to string) func() bool {
	honest := frame("10.20.0.100", map[string]string{web(1): "10.20.0.11", "host": "10.20.0.1"}[to], "honest")
	return func() bool {
		d.sendFrames(client, f, honest)
		return d.forged(to)
	}
}

// injects sends a frame for a container to an end of its network's tunnel, and
// behind it the other node's.
func (d *separateStacks) injects(l *lab, from, end, to string) func() bool {
	vni, forged, honest := d.framesFor(to)
	return func() bool {
		check(d.t, l.inject(from, end, vni, forged))
		check(d.t, d.hosts[1].inject("host", d.endAt(0), vni, honest))
		return d.forged(to)
	}
}

// injectsInPieces has the outside send a frame of whose packet the first fragment
// says only the port, and not the network.
func (d *separateStacks) injectsInPieces(to string) func() bool {
	vni, forged, honest := d.framesFor(to)
	return func() bool {
		check(d.t, namespace.Enter(d.path("outside"), func() error {
			return sendPieces(netip.MustParseAddr(d.outside), netip.MustParseAddr(d.endAt(0)), tunnelled(vni, forged))
		}))
		check(d.t, d.hosts[1].inject("host", d.endAt(0), vni, honest))
		return d.forged(to)
	}
}

// framesFor are two for a container, and the number of its network.
func (d *separateStacks) framesFor(to string) (vni uint32, forged, honest []byte) {
	own := d.config.Endpoints[slices.IndexFunc(d.config.Endpoints, func(e Endpoint) bool { return string(e.Task) == to })].Addresses[0]
	network := d.config.Networks[slices.IndexFunc(d.config.Networks, func(n swarm.AssignedNetwork) bool { return n.ID == own.Network })]
	return network.VNI, frame(network.Gateway, own.IP, "forged"), frame(network.Gateway, own.IP, "honest")
}

// sendPieces sends a datagram to port 4789 in two fragments: its header, and all else.
func sendPieces(from, to netip.Addr, text []byte) error {
	udp := binary.BigEndian.AppendUint16([]byte{0x13, 0x88, 4789 >> 8, 4789 & 0xff}, uint16(8+len(text)))
	pseudo := slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, unix.IPPROTO_UDP}, udp[4:6], udp, []byte{0, 0}, text)
	udp = binary.BigEndian.AppendUint16(udp, checksum(pseudo))

	family, address := unix.AF_INET, unix.Sockaddr(&unix.SockaddrInet4{Addr: [4]byte(to.AsSlice()[:4])})
	if to.Is6() {
		family, address = unix.AF_INET6, &unix.SockaddrInet6{Addr: to.As16()}
	}
	socket, err := unix.Socket(family, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW) // which wants whole packets
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(socket) }()
	for i, piece := range [][]byte{udp, text} { // the second begins at 8 bytes
		more := byte(1 - i)
		head := slices.Concat([]byte{0x45, 0, 0, 0, 0x12, 0x34, more << 5, byte(i), 64, unix.IPPROTO_UDP, 0, 0}, from.AsSlice(), to.AsSlice())
		if to.Is6() {
			head = slices.Concat([]byte{0x60, 0, 0, 0, 0, byte(8 + len(piece)), unix.IPPROTO_FRAGMENT, 64}, from.AsSlice(), to.AsSlice(),
				[]byte{unix.IPPROTO_UDP, 0, 0, byte(i)<<3 | more, 0, 0, 0x12, 0x34})
		}
		if err := unix.Sendto(socket, append(head, piece...), 0, address); err != nil {
			return err
		}
	}
	return nil
}

// answers has the outside answer a container in the place of another one.
func (d *separateStacks) answers(asked, as string) func() bool {
	return func() bool {
		c, err := d.dial(asked, "udp", as+":80")
		check(d.t, err)
		defer c.Close()
		if _, _, err := converse(c); err != nil { // the way back is open now
			d.t.Errorf("%s does not answer %s: %v", as, asked, err)
		}
		asking := c.LocalAddr().(*net.UDPAddr)
		d.run("outside", "ip", "addr", "replace", as+"/32", "dev", "lo")
		check(d.t, namespace.Enter(d.path("outside"), func() error {
			forger, err := net.DialUDP("udp4", &net.UDPAddr{IP: net.ParseIP(as), Port: 80}, asking)
			if err != nil {
				return err
			}
			defer forger.Close()
			_, err = forger.Write([]byte("forged"))
			return err
		}))
		name, _, _ := converse(c)
		return name == "forged"
	}
}
