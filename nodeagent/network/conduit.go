package network

import (
	"net/netip"
	"slices"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/gitswarm/gitswarm/swarm"
)

// Encrypted networks have no tunnels. Their containers reach those on other
// nodes by a conduit, which is a WireGuard link: the bridge answers ARP for them,
// and the node routes. While the keys are being renewed each node has two
// conduits, so that both ends can take what comes by either, and change from one
// to the other when they like.

// What WireGuard adds to a packet (section 5.4.6 of its paper): an outer IP
// header, that of UDP, its own 16 bytes and a tag of 16.
const (
	conduitOverhead4 = 20 + 8 + 16 + 16
	conduitOverhead6 = 40 + 8 + 16 + 16
)

// ownKey is a key of this node.
type ownKey struct {
	swarm.NodeKey
	file string // that has the private half
}

// remoteKey is another node at the other end of a conduit.
type remoteKey struct {
	key      string // public
	endpoint netip.AddrPort
}

// matchKeys finds out with which nodes this one has keys of the same edition.
func (g *underlay) matchKeys(cfg Config, own []ownKey) {
	g.keys, g.remoteKeys = own, map[uint64]map[netip.Addr]remoteKey{}
	for _, key := range own {
		g.remoteKeys[key.Edition] = map[netip.Addr]remoteKey{}
	}
	taken := map[string]bool{} // one node's key is no other's
	for _, node := range cfg.Nodes {
		via, other := g.others[node.ID]
		for _, key := range node.Keys {
			_, err := wgtypes.ParseKey(key.Public)
			if met := g.remoteKeys[key.Edition]; met != nil && other && err == nil && !taken[key.Public] {
				taken[key.Public] = true
				met[via] = remoteKey{key.Public, netip.AddrPortFrom(via, conduitPort(node, key.Edition))}
			}
		}
		if node.ID == cfg.Node {
			g.self = node
		}
	}
}

func conduitPort(node swarm.AssignedNode, edition uint64) uint16 {
	return node.Conduit + uint16(edition%2)
}

// choose takes for each node the newest keys that it has answered with, or else
// the oldest. seen is the host as it was observed.
func (g *underlay) choose(n names, seen *space) {
	g.by = map[netip.Addr]uint64{}
	for _, key := range g.keys { // by edition
		var peers map[string]peer
		if seen != nil {
			peers = seen.Links[n.conduit(key.Edition)].Peers
		}
		for via, p := range g.remoteKeys[key.Edition] {
			if _, chosen := g.by[via]; !chosen || peers[p.key].Alive {
				g.by[via] = key.Edition
			}
		}
	}
}

// attainable leaves out of the services what this node has no way to: addresses
// on encrypted networks, on nodes whose keys it does not know.
func attainable(cfg Config, g underlay) []swarm.AssignedService {
	encrypted := map[swarm.NetworkID]bool{}
	for _, network := range cfg.Networks {
		if network.Encrypted {
			encrypted[network.ID] = true
		}
	}
	if len(encrypted) == 0 {
		return cfg.Services
	}
	services := slices.Clone(cfg.Services)
	for i, s := range services {
		cloned := false
		for k, b := range s.Backends {
			via, other := g.others[b.Node]
			if _, met := g.by[via]; !other || met {
				continue
			}
			if !cloned {
				services[i].Backends, cloned = slices.Clone(s.Backends), true
			}
			services[i].Backends[k].Addresses = slices.DeleteFunc(slices.Clone(b.Addresses), func(a swarm.Address) bool { return encrypted[a.Network] })
		}
	}
	return services
}

// behind lists what is at the other end of the conduits: for each node that this
// one has to do with, its address there and its containers. Any node may take
// connections to published ports, so there all have to do with all.
func (g underlay) behind(cfg Config, plans map[swarm.NetworkID]plan) map[netip.Addr][]netip.Prefix {
	behind := map[netip.Addr][]netip.Prefix{}
	meet := func(via netip.Addr) {
		if behind[via] == nil {
			behind[via] = []netip.Prefix{netip.PrefixFrom(meshAddress(via), 32)}
		}
	}
	for id, p := range plans {
		for address, via := range g.member[id].All() {
			if p.Encrypted {
				meet(via)
				behind[via] = append(behind[via], netip.PrefixFrom(address, 32))
			}
		}
	}
	if cfg.ProbeWireGuard || slices.ContainsFunc(cfg.Services, publishesEncrypted) {
		for _, via := range g.others {
			meet(via)
		}
	}
	for via := range g.relays {
		meet(via)
		behind[via] = append(behind[via], netip.PrefixFrom(relayAddress(via), 32))
	}
	for _, all := range behind {
		slices.SortFunc(all, netip.Prefix.Compare)
	}
	return behind
}

// inner are this node's addresses on its conduits. The part of the mesh inside of
// them speaks IPv4; where the nodes do too it uses their own addresses, which
// need not be on the link unless NAT translates them.
func (g underlay) inner() []netip.Prefix {
	all := []netip.Prefix{placeholder}
	if !g.own.Addr().Is4() || g.nat {
		all = append(all, netip.PrefixFrom(meshAddress(g.own.Addr()), 32))
	}
	if len(g.relays) > 0 {
		all = append(all, netip.PrefixFrom(relayAddress(g.own.Addr()), 32))
	}
	slices.SortFunc(all, netip.Prefix.Compare)
	return all
}

// encrypts reports whether the Config has anything for a conduit.
func encrypts(cfg Config) bool {
	return slices.ContainsFunc(cfg.Networks, func(n swarm.AssignedNetwork) bool { return n.Encrypted }) ||
		slices.ContainsFunc(cfg.Services, publishesEncrypted)
}

func publishesEncrypted(s swarm.AssignedService) bool { return s.Encrypted && publishes(s) }

// layConduits adds the conduits to the host, and the ways through them.
func layConduits(n names, cfg Config, g underlay, host *space, plans map[swarm.NetworkID]plan, mtu int) {
	if g.alone() || !encrypts(cfg) && !cfg.ProbeWireGuard && len(g.relays) == 0 {
		return
	}
	g.layRelays(n, host)
	conduitChains(host.Table, g.own.Port())
	behind := g.behind(cfg, plans)
	for _, key := range g.keys {
		l := link{Kind: "wireguard", Alias: n.alias("encrypted networks on other nodes"), MTU: mtu, Up: true,
			Addresses: g.inner(), Key: key.Public, KeyFile: key.file, Port: conduitPort(g.self, key.Edition), Peers: map[string]peer{}}
		for via, p := range g.remoteKeys[key.Edition] {
			if allowed := behind[via]; allowed != nil {
				l.Peers[p.key] = peer{Endpoint: p.endpoint, Allowed: allowed, First: via.Less(g.own.Addr())}
			}
		}
		host.Links[n.conduit(key.Edition)] = l
		host.Table.add("conduits", n.conduit(key.Edition))
		host.Table.add("encrypting", n.conduit(key.Edition))
	}

	for id, p := range plans {
		if !p.Encrypted {
			continue
		}
		host.Rules[pick{From: p.bridge}] = n.routeTable()
		for address, via := range g.member[id].All() {
			host.Table.add(encryptedOnly, address.String())
			if edition, met := g.by[via]; met {
				host.Table.add("remote", p.bridge+" . "+address.String())
				host.Routes[route{n.routeTable(), netip.PrefixFrom(address, 32)}] = hop{Link: n.conduit(edition)}
			}
		}
	}
}

// conduitChains adds the rules of encrypted networks to the host's table; port
// is that of the mesh.
func conduitChains(t *table, port uint16) {
	for _, name := range []string{"conduits", "encrypting", "remote", encryptedOnly} {
		t.Sets[name] = overlaySets(ip4)[name]
	}
	from, to := in("conduits", iifname()), in("conduits", oifname())

	// Whatever becomes of routes and links, nothing leaves in clear. What stays
	// within a network is as that network says: a service may be on several.
	t.Chains["leaving"] = chain{Type: "filter", Hook: "postrouting", Priority: -150, Rules: []rule{
		newRule(in("within", iifname(), oifname()), accept()),
		newRule(in(encryptedOnly, daddr()), notIn("encrypting", oifname()), drop()),
	}}
	// Nor is anything taken for such a container's that comes in clear, but within
	// another network of its service.
	t.Chains["entering"] = chain{Type: "filter", Hook: "prerouting", Priority: -300, Rules: []rule{
		newRule(in(encryptedOnly, saddr()), notIn("encrypting", iifname()), notIn("bridges", iifname()), drop()),
	}}
	t.prepend("forward", newRule(to, in("remote", iifname(), daddr()), accept()), newRule(to, prohibited()),
		newRule(from, in("remote", oifname(), saddr()), accept()), newRule(from, drop()))
	t.prepend("input", newRule(from, datagramTo(port), accept()), newRule(from, drop()))
	t.prepend("postrouting", newRule(to, accept()))
}
