package network

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"strings"

	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
)

// Firewalls open and close ports at the input hook, which a connection that is redirected to a
// container never reaches. The gate makes the firewall decide anyway. A connection's first packet is
// not redirected on arrival, and traverses the input chains as if a process listened on the port.
// If it survives them, the last chain sends it through a veth pair, so that it arrives again and is
// now redirected. Connection tracking redirects all later packets directly.

// gate is the state of the gate that the host's firewall calls for.
type gate struct {
	on         bool
	unfiltered []string // ports that bypass it, such as "tcp . 8080", sorted
}

const (
	gateKind     = "gate"
	gatePriority = 1 << 30 // after every firewall, and before conntrack confirms the connection
	gateMTU      = 65535   // a datagram has been reassembled

	// mayFragmentMark asks the eBPF program on the gate to clear the Don't Fragment flag, which the kernel
	// sets on every copy. No other mark equals it, because names.mark is never 0.
	mayFragmentMark = coveredMark

	// The firewalld table filters at priority 10.
	beforeFirewalld = 9
)

// gateLinks returns the end of the veth pair that sends, and the end that receives.
func (n names) gateLinks() (out, in string) { return n.prefix + "gate0", n.prefix + "gate1" }

// gateHop is the next hop that selects the gate. No host has it (RFC 1112 section 4, RFC 6666).
func (f family) gateHop() netip.Addr {
	if f.name == ip6.name {
		return netip.MustParseAddr("100::3")
	}
	return netip.AddrFrom4([4]byte{240, 0, 0, 3})
}

// gateSets are the sets that a table has only with the gate.
func gateSets(f family) map[string]set {
	return map[string]set{
		"gated":      {Key: []string{nft.TypeProto, nft.TypePort}, Elements: new(elements)},
		"gated_at":   {Key: []string{f.address, nft.TypeProto, nft.TypePort}, Elements: new(elements)},
		"unfiltered": {Key: []string{nft.TypeProto, nft.TypePort}, Elements: new(elements)},
	}
}

// lay adds the gate to a host whose ports are published already. The program is underlay.program.
func (g gate) lay(n names, host *space, program int) {
	if !g.on {
		return
	}
	out, in := n.gateLinks()
	for _, name := range []string{out, in} {
		// Without ARP, a frame is addressed to its sender, so both ends need the same MAC address.
		host.Links[name] = link{
			Kind: gateKind, Alias: n.alias("connections that the firewall has accepted"), MAC: mac(ip4.gateHop()), MTU: gateMTU, Up: true,
			Addresses: []netip.Prefix{placeholder}, IPv6: host.Forward6,
		}
	}
	for _, f := range host.families() {
		if f.name == ip6.name && !host.Forward6 {
			continue // the table only guards the tunnels
		}
		g.addRules(n, host.tableOf(f), f)
		// The local table comes before the routing rules of any VPN.
		host.Routes[route{unix.RT_TABLE_LOCAL, netip.PrefixFrom(f.gateHop(), f.gateHop().BitLen())}] = hop{Link: out}
	}
	if program != 0 { // recent kernels do not let nftables change the flag
		arrival := host.Links[in]
		arrival.Echo = program
		host.Links[in] = arrival
		host.Table.prepend("reinject", newRule(mayFragment(), setMark(mayFragmentMark)))
	}
	if host.Forward6 {
		host.Routes[route{n.routeTable(), ip6.everywhere()}] = hop{Link: in}
		host.Rules[pick{Mark: n.mark(), IPv6: true}] = n.routeTable()
	}
}

func (g gate) addRules(n names, t *table, f family) {
	maps.Copy(t.Sets, gateSets(f))
	for _, port := range g.unfiltered {
		t.add("unfiltered", port)
	}
	for port := range t.Sets["ports"].Elements.All() {
		t.add("gated", port)
	}
	for port := range t.Sets["ports_at"].Elements.All() {
		if !strings.HasPrefix(port, "127.") {
			t.add("gated_at", port)
		}
	}

	own := is(iifname(), fmt.Sprintf(`"%s*"`, n.prefix), []byte(n.prefix))
	for _, name := range []string{"prerouting", "taking"} {
		c := t.Chains[name]
		if i := slices.IndexFunc(c.Rules, func(r rule) bool { return r.Sum == toPublished().Sum }); i >= 0 {
			c.Rules = slices.Replace(slices.Clone(c.Rules), i, i+1, toPublished(own), toPublished(in("unfiltered", l4proto(), dport())))
			t.Chains[name] = c
		}
	}

	t.Chains["gate"] = chain{Type: "filter", Hook: "input", Priority: gatePriority, Rules: []rule{
		newRule(firstPacket(), toThisNode(), jump("accepted")),
	}}
	t.Chains["accepted"] = chain{Rules: []rule{
		newRule(own, accept()),
		newRule(named(iifname(), "lo"), accept()),
		newRule(in("gated", l4proto(), dport()), jump("reinject")),
		newRule(in("gated_at", f.daddr(), l4proto(), dport()), jump("reinject")),
	}}
	t.Chains["reinject"] = chain{Rules: []rule{newRule(duplicate(f.gateHop()), drop())}}

	if f.name == ip6.name {
		_, arrival := n.gateLinks()
		again := named(iifname(), arrival)
		t.prepend("accepted", newRule(within(f.daddr(), linkLocal6), accept())) // see answerLoopback
		// The reverse path filter of firewalld must find a route to the client through the gate.
		t.Chains["gate_in"] = chain{Type: "filter", Hook: "prerouting", Priority: -150, Rules: []rule{newRule(again, setMark(n.mark()))}}
		t.Chains["gate_routed"] = chain{Type: "filter", Hook: "prerouting", Priority: 100, Rules: []rule{newRule(again, setMark(0))}}
	}

	// The ingress node's firewall has decided about a connection that the mesh brings. firewalld
	// would choose a zone by its source, and zones forward nothing. The chain "leaving" restores it.
	if _, mesh := t.Sets["meshes"]; mesh {
		t.Chains["gate_mesh"] = chain{Type: "filter", Hook: "forward", Priority: beforeFirewalld, Rules: []rule{
			newRule(tracked("ct state new", expr.CtKeySTATE, expr.CtStateBitNEW), in("meshes", iifname()), f.sender().standIn(f.nobody)),
		}}
	}
}

// firstPacket matches a packet whose connection is neither confirmed nor redirected (IPS_CONFIRMED
// and IPS_DST_NAT of linux/netfilter/nf_conntrack_common.h).
func firstPacket() clause {
	c := tracked("ct status ! confirmed,dnat", expr.CtKeySTATUS, 1<<3|1<<5)
	c.in[len(c.in)-1] = &expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: make([]byte, 4)}
	return c
}

// mayFragment matches a reassembled IPv4 packet without the Don't Fragment flag (RFC 791 section 3.1).
func mayFragment() clause {
	return is(header("ip frag-off", expr.PayloadBaseNetworkHeader, 6, 2), "0", []byte{0, 0})
}

// duplicate sends a copy of the packet to a next hop.
func duplicate(to netip.Addr) clause {
	return clause{text: "dup to " + to.String(), in: []expr.Any{
		&expr.Immediate{Register: register, Data: to.AsSlice()}, &expr.Dup{RegAddr: register},
	}}
}

// setGateLinks prepares the gate's links and routes, before the tables send a packet there.
func (n *Network) setGateLinks() error {
	have := n.kernel.space("")
	if !n.firewall.gate.on || have == nil {
		return nil
	}
	out, in := n.names.gateLinks()
	want := &space{Routes: map[route]hop{}, Rules: n.want.host.Rules}
	for r, h := range n.want.host.Routes {
		if h.Link == out || h.Link == in {
			want.Routes[r] = h
		}
	}
	return n.kernel.apply("", slices.Concat(diffLink(out, n.want.host.Links[out], have), diffLink(in, n.want.host.Links[in], have), newRoutes(want, have)))
}

// tryGate reports whether the kernel can duplicate packets.
func tryGate() error {
	return tryRule(func(f family) rule { return newRule(duplicate(f.gateHop())) })
}

// tryRule loads a rule for each family in a new namespace.
func tryRule(of func(family) rule) error {
	return namespace.OnThread(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			return err
		}
		k := &linux{names: names{defaultPrefix}, host: ownNamespace}
		var changes []change
		for _, f := range []family{ip4, ip6} {
			t := newTable()
			t.Chains["try"] = chain{Rules: []rule{of(f)}}
			changes = append(changes, diffTable(k.names.tableOf(f), t, nil)...)
		}
		return k.apply("", changes)
	})
}

// addGateLink configures one end of the gate's veth pair, and creates the pair if it is missing.
type addGateLink struct {
	name string
	link link
}

func (c addGateLink) String() string {
	return fmt.Sprintf("ip link add %s address %s mtu %d arp off up type veth", c.name, c.link.MAC, c.link.MTU)
}

func (c addGateLink) on(w kernelState, space string) {
	made := c.link
	made.Addresses, made.Echo, made.IPv6 = nil, 0, false
	w.space(space).Links[c.name] = made
}

func (b *batch) addGateLink(c addGateLink) error {
	end, err := linkNamed(b.link, c.name)
	if err != nil {
		pair := netlink.NewVeth(netlink.NewLinkAttrs())
		pair.Name, pair.PeerName = b.kernel.names.gateLinks()
		pair.HardwareAddr, _ = net.ParseMAC(c.link.MAC) // see mac
		pair.PeerHardwareAddr = pair.HardwareAddr
		if err := addLink(b.link, pair); err != nil {
			return err
		}
		if end, err = linkNamed(b.link, c.name); err != nil {
			return err
		}
	}
	if err := b.link.LinkSetAlias(end, c.link.Alias); err != nil {
		return fmt.Errorf("set alias: %w", err)
	}
	if err := b.link.LinkSetARPOff(end); err != nil {
		return fmt.Errorf("turn ARP off: %w", err)
	}
	if err := b.initSysctls(c.name, c.link); err != nil {
		return err
	}
	if err := b.setLink(setLink(c)); err != nil {
		return err
	}
	out, in := b.kernel.names.gateLinks()
	for _, name := range []string{out, in} { // see raise
		if _, err := linkNamed(b.link, name); err != nil {
			return err
		}
	}
	return nil
}
