package network

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

var (
	loopback   = netip.PrefixFrom(netip.AddrFrom4([4]byte{127}), 8)
	linkLocal  = netip.PrefixFrom(netip.AddrFrom4([4]byte{169, 254}), 16)
	linkLocal6 = netip.PrefixFrom(netip.AddrFrom16([16]byte{0xfe, 0x80}), 10)
)

// layHost is what the host's namespace should hold: a bridge for each network,
// with a tunnel to the other nodes, and one table that publishes ports and keeps the networks apart.
func layHost(n names, cfg Config, g underlay, plans map[swarm.NetworkID]plan, containers []container) (*space, []Conflict) {
	host := newSpace()
	host.Forwarding, host.Routes, host.Rules = true, map[route]hop{}, map[pick]uint32{}
	host.Table, host.Frames = hostTable(ip4), layFrames(containers)
	if g.six || slices.ContainsFunc(slices.Collect(maps.Values(plans)), func(p plan) bool { return p.six.subnet.IsValid() }) {
		host.Table6, host.Forward6 = hostTable(ip6), true
	}

	for _, id := range sorted(plans) {
		p := plans[id]
		bridge := link{Kind: "bridge", Alias: n.alias(string(id)), MTU: p.mtu, Up: true, Strict: true, Echo: g.program, Proxy: p.Encrypted && !g.alone()}
		host.Table.keepApart(p, ip4, p.half)
		bridge.MAC = mac(p.subnet.Addr())
		if p.gateway.IsValid() {
			bridge.MAC = mac(p.gateway)
			bridge.Addresses = []netip.Prefix{netip.PrefixFrom(p.gateway, p.subnet.Bits())}
		}
		if p.six.subnet.IsValid() {
			host.Table6.keepApart(p, ip6, p.six)
			bridge.IPv6, bridge.Addresses = true, append(bridge.Addresses, netip.PrefixFrom(p.six.gateway, p.six.subnet.Bits()))
		}
		host.Links[p.bridge] = bridge
		if !g.alone() && p.VNI != 0 && !p.Encrypted {
			host.Links[n.tunnel(id)] = g.tunnel(n, p)
		}
	}

	if g.api != 0 {
		for _, f := range host.families() {
			host.tableOf(f).open(connectionTo(g.api))
		}
	}
	for _, s := range containers {
		if s.endpoint.asksHost() {
			s.openHost(host)
		}
		s.allowHairpin(host)
	}

	conflicts := publish(host, fronts(cfg, g, plans, containers))
	g.exposeToRouter(host, cfg.Services, plans)
	g.layHairpin(host, cfg.Router)
	if cfg.takesPorts() {
		for _, f := range host.families() {
			host.tableOf(f).preemptDocker()
		}
	}
	return host, conflicts
}

func (t *table) add(set, key string) { t.Sets[set].Elements.Set(key, "") }

func (t *table) has(set, key string) bool {
	_, there := t.Sets[set].Elements.Get(key)
	return there
}

// keepApart tells a table of a network.
func (t *table) keepApart(p plan, f family, its half) {
	t.add("bridges", p.bridge)
	t.add("within", p.bridge+" . "+p.bridge)
	if p.Internal {
		t.add("internal", p.bridge)
	}
	if p.Offline {
		t.takeOffline(p.bridge, f)
	}
	if its.gateway.IsValid() {
		t.add("gateways", its.gateway.String())
		t.add("own", p.bridge+" . "+its.gateway.String())
	}
}

// takeOffline keeps the containers of a bridge from connecting to other hosts. They still reach the cluster's
// published ports.
func (t *table) takeOffline(bridge string, f family) {
	from := named(iifname(), bridge)
	t.prepend("outward", append([]rule{newRule(from, established(), accept()), newRule(from, published(), accept())}, f.forbid(from)...)...)
}

// hostTable is the host's table of a family, without elements: it keeps the
// networks apart and publishes ports.
func hostTable(f family) *table {
	t := newTable()
	for name, key := range map[string][]string{
		"bridges":  {nft.TypeLink},               // all networks
		"internal": {nft.TypeLink},               // those without a way out
		"within":   {nft.TypeLink, nft.TypeLink}, // each bridge with itself
		"gateways": {f.address},                  // the node's addresses on the networks
		"own":      {nft.TypeLink, f.address},    // each bridge with its gateway
		"guests":   {f.address},                  // containers that what listens on the node is open to
	} {
		t.Sets[name] = set{Key: key, Elements: new(elements)}
	}
	hostFilters(t, f)
	t.Chains["postrouting"] = chain{Type: "nat", Hook: "postrouting", Priority: 100, Rules: []rule{
		// To the outside. Without the outside's knowledge of our subnets, nothing would come back.
		newRule(in("bridges", iifname()), notIn("bridges", oifname()), masquerade()),
	}}
	addPublishRules(t, f)
	return t
}

// hostFilters adds the chains that keep the networks apart.
func hostFilters(t *table, f family) {
	t.Chains["forward"] = chain{Type: "filter", Hook: "forward", Priority: 0, Rules: []rule{
		newRule(in("bridges", oifname()), jump("inward")),
		newRule(in("bridges", iifname()), jump("outward")),
	}}
	t.Chains["inward"] = chain{Rules: slices.Concat([]rule{
		newRule(in("within", iifname(), oifname()), accept()),
		newRule(established(), accept()),
	}, f.forbid(in("internal", iifname())), []rule{newRule(published(), accept())}, f.forbid())}
	// Link-local addresses are never routed (RFC 3927 section 7); clouds keep credentials at 169.254.169.254.
	var private []rule
	for _, p := range f.private {
		private = append(private, f.forbid(within(f.daddr(), p))...)
	}
	t.Chains["outward"] = chain{Rules: slices.Concat([]rule{newRule(established(), accept())},
		f.forbid(in("internal", iifname())), private, []rule{newRule(accept())})}

	t.Chains["input"] = chain{Type: "filter", Hook: "input", Priority: 0, Rules: []rule{
		newRule(in("bridges", iifname()), jump("arriving")),
	}}
	t.Chains["arriving"] = chain{Rules: slices.Concat(f.meeting(), []rule{
		newRule(established(), accept()),
	}, private, []rule{ // the node itself may have such an address
		// route_localnet lets the node's 127.0.0.1 reach published ports; containers must not use it.
		newRule(within(f.daddr(), f.loopback), drop()),
	}, f.forbid(in("internal", iifname())),
		f.forbid(in("gateways", f.daddr()), notIn("own", iifname(), f.daddr())), []rule{
			newRule(in("guests", f.saddr()), accept()),
			newRule(jump("open")),
		}, f.forbid())}
	t.Chains["open"] = chain{Rules: []rule{newRule(f.ping(), accept())}}
}

// open lets all containers but those on internal networks alone reach what listens on
// the node itself there.
func (t *table) open(where ...clause) {
	c := t.Chains["open"]
	c.Rules = append(c.Rules, newRule(append(where, accept())...))
	t.Chains["open"] = c
}

// asksHost reports whether the container's service names the node, which is how it
// says that it uses what listens there.
func (e Endpoint) asksHost() bool {
	return slices.ContainsFunc(e.Hosts, func(h swarm.Host) bool { return h.Address == hostGateway })
}

// openHost opens the node's services to the container, whichever of its
// addresses it asks from.
func (s container) openHost(host *space) {
	for _, l := range s.inner.Links {
		for _, own := range l.Addresses {
			host.tableOf(familyOf(own.Addr().Is6())).add("guests", own.Addr().String())
		}
	}
}
