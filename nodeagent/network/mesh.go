package network

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// The mesh carries connections to published ports from the node that they came
// to, to the node that has the replica, with the client's address kept. The
// first node redirects them and routes them here; the second one remembers by a
// mark on the connection which node that was, and routes the replies back
// through it. One part of the mesh is in clear; services on encrypted networks
// have another, whose packets go through conduits.

// The VNIs of the mesh's parts. The allocator gives them to no network.
const (
	meshVNI    = 1<<24 - 1
	coveredVNI = 1<<24 - 2
)

// markBits are the bits of a mark that say whose it is; the others number a node,
// but for coveredMark, which says that the connection is encrypted. With no node's
// number it is that of the covered part's own packets. Each Network on a host has
// its own marks. A node's number stays what it is from release to release:
// connections have it.
const (
	markBits    = 0xf7ff0000
	coveredMark = 1 << 27
	mostNodes   = 1 << 16
)

// part is one link of the mesh.
type part struct {
	name    string
	covered bool
	link    link
}

// parts are the links that the services need.
func (g underlay) parts(n names, services []swarm.AssignedService, fits room) []part {
	var all []part
	add := func(name string, covered bool, l link) {
		l.Kind, l.MAC, l.Up = "vxlan", mac(meshAddress(g.own.Addr())), true
		l.Addresses, l.Stations, l.Neighbors = []netip.Prefix{placeholder}, new(stations4), neighbors6{}
		all = append(all, part{name, covered, l})
	}
	if slices.ContainsFunc(services, func(s swarm.AssignedService) bool { return publishes(s) && !s.Encrypted }) {
		add(n.mesh(), false, link{Alias: n.alias("published ports on other nodes"), MTU: fits.tunnel, VNI: meshVNI, Local: g.local(), IPv6: g.six})
	}
	if slices.ContainsFunc(services, publishesEncrypted) {
		own := netip.AddrPortFrom(meshAddress(g.own.Addr()), g.own.Port())
		add(n.covered(), true, link{Alias: n.alias("published ports on other nodes, encrypted"), MTU: fits.covered, VNI: coveredVNI, Local: own})
	}
	return all
}

// numbers gives each other node one. It depends on the node alone, unless two
// meet: then the later one by address has the next that is free.
func (g underlay) numbers() map[netip.Addr]uint32 {
	numbers, taken := map[netip.Addr]uint32{}, map[uint32]bool{0: true}
	for _, via := range slices.SortedFunc(maps.Values(g.others), netip.Addr.Compare) {
		number := fnv32(meshAddress(via).String()) % mostNodes
		for taken[number] {
			number = (number + 1) % mostNodes
		}
		numbers[via], taken[number] = number, true
	}
	return numbers
}

// reaches reports whether the mesh leads to a node, in clear or covered.
func (g underlay) reaches(via netip.Addr, covered bool) bool {
	_, met := g.by[via]
	return met || !covered
}

// carries reports whether the mesh takes a service's connections of a family:
// what is to be encrypted has no IPv6.
func (g underlay) carries(f family, s swarm.AssignedService) bool {
	return f.name == ip4.name || g.six && !s.Encrypted
}

// speaks6 reports whether the mesh has IPv6: it begins with the first replica that
// has it, and stays while any ports are published. What is remembered of UDP would
// otherwise outlive a service that has no healthy replica for a moment.
func (g underlay) speaks6(n names, cfg Config, fits room, host *space) bool {
	if g.alone() || fits.tunnel < leastMTU6 || host != nil && host.Alone4 {
		return false
	}
	began := host != nil && host.Links[n.mesh()].IPv6
	return slices.ContainsFunc(cfg.Services, func(s swarm.AssignedService) bool {
		has := func(b swarm.Backend) bool { return ip6.entranceOf(b) != "" }
		return publishes(s) && !s.Encrypted && (began || slices.ContainsFunc(s.Backends, has) || slices.ContainsFunc(s.Others, has))
	})
}

// families are those of the mesh.
func (g underlay) families() []family {
	if g.six {
		return []family{ip4, ip6}
	}
	return []family{ip4}
}

func (p part) families() []family {
	if p.link.IPv6 {
		return []family{ip4, ip6}
	}
	return []family{ip4}
}

// toward is the hop to a node through the mesh.
func (g underlay) toward(n names, f family, via netip.Addr, covered bool) hop {
	if covered {
		return hop{Link: n.covered(), Via: f.meshAddress(via)}
	}
	return hop{Link: n.mesh(), Via: f.meshAddress(via)}
}

// layMesh adds the mesh to the host, if any port is published on several nodes.
func layMesh(n names, cfg Config, g underlay, host *space, containers []container, parts []part, zones bool) {
	if g.alone() || len(parts) == 0 {
		return
	}
	for _, f := range g.families() {
		t := host.tableOf(f)
		meshChains(t, f, n, f.face(g.own.Addr()))
		if zones {
			t.Chains["zones"] = zoneChain()
			t.prepend("postrouting", newRule(in("meshes", iifname()), in("bridges", oifname()), f.ownSource()))
		}
	}
	for _, p := range parts {
		if p.covered {
			host.Table.add("encrypting", p.name)
		}
		host.Links[p.name] = p.link
		host.Routes[route{0, netip.PrefixFrom(ip4.nobody, 32)}] = hop{Link: p.name} // for rp_filter, see returns
		for _, f := range p.families() {
			host.tableOf(f).add("meshes", p.name)
			for via, number := range g.numbers() {
				g.returns(n, host, f, p, via, n.mark()|number)
			}
		}
	}

	services := map[swarm.ServiceID]swarm.AssignedService{}
	for _, s := range cfg.Services {
		services[s.ID] = s
		if publishes(s) {
			g.reachReplicas(n, host, s)
		}
	}
	// Every container here is let in to, healthy or not: other nodes may hear
	// later than this one that it takes no new connections.
	for _, container := range containers {
		s := services[container.endpoint.Service]
		for _, p := range parts {
			for _, f := range p.families() {
				if at := container.entrance(f); at.IsValid() && p.covered == s.Encrypted {
					host.tableOf(f).admit(p.name, at.String(), s)
				}
			}
		}
	}
}

// returns gives a part of the mesh a way to a node, and back there for what came
// from it.
func (g underlay) returns(n names, host *space, f family, p part, via netip.Addr, mark uint32) {
	if !g.reaches(via, p.covered) {
		return
	}
	back := g.toward(n, f, via, p.covered)
	if f.name == ip4.name && !via.Is4() { // rp_filter wants a way to where packets come from
		there := hop{Link: p.name}
		if p.covered {
			there.Link = n.conduit(g.by[via])
		}
		host.Routes[route{0, netip.PrefixFrom(back.Via, 32)}] = there
	}
	if p.covered {
		mark |= coveredMark
		through := n.mark() | coveredMark
		host.Routes[route{n.routeTableOf(through), netip.PrefixFrom(back.Via, 32)}] = hop{Link: n.conduit(g.by[via])}
		host.Rules[pick{Mark: through}] = n.routeTableOf(through)
		via = back.Via
	}
	if f.name == ip6.name {
		p.link.Neighbors[back.Via] = meshAddress(via)
	} else if p.covered {
		p.link.Stations.Set(back.Via, via)
	} else {
		p.link.Stations.Set(back.Via, g.tunnelEnd(via))
	}
	table := n.routeTableOf(mark)
	host.Routes[route{table, f.everywhere()}], host.Rules[pick{Mark: mark, IPv6: f.name == ip6.name}] = back, table
	host.tableOf(f).Sets["origins"].Elements.Set(p.name+" . "+mac(meshAddress(via)), nft.Mark(int(mark)))
}

// reachReplicas sends connections to a service's ports on to its replicas on other nodes;
// those to one that is drained go on.
func (g underlay) reachReplicas(n names, host *space, s swarm.AssignedService) {
	for _, b := range slices.Concat(s.Backends, s.Others) {
		via, other := g.others[b.Node]
		for _, f := range g.families() {
			at := f.entranceOf(b)
			if !other || at == "" || !g.carries(f, s) {
				continue
			}
			if s.Encrypted {
				host.Table.add(encryptedOnly, at)
			}
			if g.reaches(via, s.Encrypted) {
				host.Routes[route{0, netip.PrefixFrom(netip.MustParseAddr(at), int(f.size)*8)}] = g.toward(n, f, via, s.Encrypted)
			}
			if g.reaches(via, s.Encrypted) && f.name == ip4.name {
				host.Table.add("homes", meshAddress(via).String()+" . "+at)
			}
		}
	}
}

func publishes(s swarm.AssignedService) bool {
	return len(s.RoutedPorts()) > 0 || slices.ContainsFunc(s.Ports, func(p swarm.Port) bool { return p.Published != 0 && !p.Host })
}

// admit lets connections to published and routed ports in from a part of the mesh.
func (t *table) admit(from, ip string, s swarm.AssignedService) {
	for _, p := range s.Ports {
		if p.Published != 0 && !p.Host {
			for _, target := range s.TargetsOf(p) {
				t.add("doors", fmt.Sprintf("%s . %s . %s . %d", from, ip, cmp.Or(p.Protocol, swarm.TCP), target))
			}
		}
	}
	for _, port := range s.RoutedPorts() {
		t.add("doors", fmt.Sprintf("%s . %s . %s . %d", from, ip, swarm.TCP, port))
	}
}

// meshChains adds the mesh's rules to a table of the host; own is what containers
// elsewhere take this node for.
func meshChains(t *table, f family, n names, own netip.Addr) {
	for _, name := range []string{"meshes", "origins", "doors"} {
		t.Sets[name] = overlaySets(f)[name]
	}
	from, to := in("meshes", iifname()), in("meshes", oifname())

	leaving := t.Chains["leaving"]
	if leaving.Rules != nil { // there are conduits
		leaving.Rules = append(leaving.Rules, newRule(replying(), connectionMarked(n.mark()|coveredMark, markBits|coveredMark), notIn("encrypting", oifname()), drop()))
	}
	// The tunnel's own packets inherit the mark, and are routed by it: in clear
	// like the node's own, or by a conduit.
	leaving.Type, leaving.Hook, leaving.Priority = "filter", "postrouting", -150
	leaving.Rules = append(leaving.Rules, newRule(named(oifname(), n.mesh()), setMark(0)), newRule(named(oifname(), n.covered()), setMark(n.mark()|coveredMark)))
	t.Chains["leaving"] = leaving
	t.leadBack(f, n)

	t.Chains["toward"] = chain{Rules: slices.Concat([]rule{newRule(established(), accept()), newRule(published(), giveBack())}, f.forbid())}
	t.prepend("forward", newRule(to, jump("toward")))
	t.prepend("inward", newRule(in("doors", iifname(), f.daddr(), l4proto(), dport()), accept()))
	t.prepend("input", newRule(from, established(), accept()), newRule(from, drop()))
	// Replies must come back through this node: those to its own clients at
	// 127.0.0.1 or ::1, to its containers, and to a node that meets its own container
	// here, which would take the reply for itself; see also leadBack.
	back := []rule{newRule(within(f.saddr(), f.loopback), to, source(own)), newRule(in("bridges", iifname()), to, published(), source(own))}
	if f.name == ip4.name {
		t.Sets["homes"] = overlaySets(f)["homes"]
		back = append(back, newRule(to, in("homes", saddr(), daddr()), source(own)))
	}
	t.prepend("postrouting", back...)
}

// leadBack has replies take the way that their connection came.
//
// A node may meet its own container through another one, which knows the node by the
// address of its tunnels alone. With any other the node would take the reply for
// itself, and IPv4 drops what comes in from an address of its own. So both have
// nobody's until they are routed.
func (t *table) leadBack(f family, n names) {
	from, back := in("meshes", iifname()), []clause{in("bridges", iifname()), replying(), connectionMarked(n.mark(), markBits)}

	// firewalld has packets of IPv6 come from where an answer to them would go, by
	// their mark, and not from this node itself (at 10).
	t.Chains["returning"] = chain{Type: "filter", Hook: "prerouting", Priority: -150, Rules: []rule{
		newRule(from, original(), markConnection("origins")),
		newRule(from, original(), markAsConnection()),
		newRule(from, original(), fromThisNode(), f.sender().standIn(f.nobody)),
	}}
	t.Chains["returned"] = chain{Type: "filter", Hook: "prerouting", Priority: 100, Rules: []rule{ // NAT is at -100
		newRule(from, setMark(0)),
		newRule(connectionMarked(n.routeTable(), markBits), replaceMarkBits(n.mark())), // opened before an upgrade
		newRule(append(back, markAsConnection())...),
		newRule(append(back, toThisNode(), f.receiver().standIn(f.nobody))...),
	}}
	t.prepend("leaving",
		newRule(from, f.sender().is(f.nobody), f.sender().client()),
		newRule(in("meshes", oifname()), replying(), f.receiver().is(f.nobody), f.receiver().client()))
}

// between reports whether a link of ours is one between nodes themselves: a
// conduit or a part of the mesh, which are the only tunnels that are no bridge's port.
func (l link) between() bool { return l.Kind == "wireguard" || l.Kind == "vxlan" && l.Master == "" }

// keeping returns the space with its published ports as they are in the host.
func (s *space) keeping(host *space) *space {
	if host == nil {
		return s
	}
	made := *s
	made.Table, made.Table6 = s.Table.keeping(host.Table), s.Table6.keeping(host.Table6)
	return &made
}

// keeping returns the table with the published ports as the one that is there has
// them, if there is a mesh: their new backends may be on other nodes.
func (t *table) keeping(have *table) *table {
	if t == nil || t.Chains["toward"].Rules == nil {
		return t
	}
	if have == nil {
		have = newTable()
	}
	made := t.clone()
	for _, fronts := range []string{"ports", "ports_at"} {
		for _, goes := range t.Sets[fronts].Elements.All() {
			delete(made.Chains, strings.TrimPrefix(goes, "goto "))
		}
	}
	for _, name := range []string{"ports", "ports_at", "backends", "backends_at"} {
		s := made.Sets[name]
		s.Elements = have.Sets[name].Elements.Fork()
		made.Sets[name] = s
	}
	for _, fronts := range []string{"ports", "ports_at"} {
		for _, goes := range have.Sets[fronts].Elements.All() {
			chain := strings.TrimPrefix(goes, "goto ")
			made.Chains[chain] = have.Chains[chain]
		}
	}
	return made
}

// zoneChain keeps the connections apart that came through different nodes.
func zoneChain() chain {
	return chain{Type: "filter", Hook: "prerouting", Priority: -300, Rules: []rule{newRule(in("meshes", iifname()), zoned("origins"))}}
}

// prepend adds rules to the beginning of a chain.
func (t *table) prepend(name string, rules ...rule) {
	c := t.Chains[name]
	c.Rules = append(rules, c.Rules...)
	t.Chains[name] = c
}
