package network

import (
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/swarm"
)

// What VXLAN adds to a packet (RFC 7348 section 5): an outer IP header, those
// of UDP and VXLAN, and the inner Ethernet header.
const (
	overhead4 = 20 + 8 + 8 + 14
	overhead6 = 40 + 8 + 8 + 14
)

// underlay is how the nodes reach each other below the containers' networks. The
// zero underlay is that of a node which is alone.
type underlay struct {
	own    netip.AddrPort                 // where this node takes containers' traffic
	others map[swarm.NodeID]netip.Addr    // where the others do
	member map[swarm.NetworkID]*stations4 // containers on the others, by network
	also   map[swarm.NetworkID]neighbors6 // their IPv6 addresses, likewise
	around *neighborhood                  // that they are of

	keys       []ownKey                            // of this node's conduits, by edition
	remoteKeys map[uint64]map[netip.Addr]remoteKey // at the other ends, by edition and node
	by         map[netip.Addr]uint64               // the edition by which a node is reached; none means that no conduit leads there
	self       swarm.AssignedNode

	nat    bool                     // own is translated: see behindNAT
	relays map[netip.Addr]relayMode // by node

	six     bool   // the mesh carries IPv6, see speaks6
	api     uint16 // see Options
	program int    // by which bridges answer for services, see balance; 0 where the containers' tables lead to replicas
}

// stations4 are IPv4 addresses behind a tunnel, and the node that each is on.
type stations4 = persistent.Map[netip.Addr, netip.Addr]

// readUnderlay reads the underlay from a Config. What is no address is left out: the
// managers checked it. own are this node's keys, seen is the host as it was
// observed, or nil, and last the neighborhood of the last Config.
func readUnderlay(n names, cfg Config, own []ownKey, seen *space, last *neighborhood) underlay {
	g := underlay{others: map[swarm.NodeID]netip.Addr{}}
	if at := slices.IndexFunc(cfg.Nodes, func(node swarm.AssignedNode) bool { return node.ID == cfg.Node }); at >= 0 {
		g.own, _ = netip.ParseAddrPort(cfg.Nodes[at].DataPath)
	}
	if !g.own.IsValid() {
		return underlay{}
	}
	taken := map[netip.Addr]bool{g.own.Addr(): true}
	for _, down := range []bool{false, true} { // a machine that was emptied and joined anew has the address of a node that is down now
		for _, node := range cfg.Nodes {
			if node.Down != down || node.ID == cfg.Node {
				continue
			}
			if at, err := netip.ParseAddrPort(node.DataPath); err == nil && !taken[at.Addr()] {
				g.others[node.ID], taken[at.Addr()] = at.Addr(), true
			}
		}
	}

	g.nat = behindNAT(g.own.Addr(), seen)
	g.around = last.next(g.others, cfg.Neighbors)
	g.member, g.also = g.around.member, neighbors(cfg, g.others)
	g.matchKeys(cfg, own)
	g.choose(n, seen)
	return g
}

// alone reports whether there is no other node to reach.
func (g underlay) alone() bool { return len(g.others) == 0 }

// room is what fits into links between nodes, in bytes.
type room struct {
	tunnel  int // in clear
	conduit int
	covered int // a tunnel inside of a conduit. Encrypted networks have no more either, so that their ports can be published
}

// room measures the link that carries the tunnels. usual is the MTU of the
// host's default route, which may be another one. A network of a node that is
// in a cluster has its MTU from the beginning: it does not change when a second
// node joins.
func (g underlay) room(usual int, host *space) room {
	if !g.own.IsValid() {
		return room{usual, usual, usual}
	}
	if host != nil {
		for _, l := range host.Foreign {
			for _, address := range l.Addresses {
				if address.Addr() == g.own.Addr() {
					usual = min(usual, l.MTU)
				}
			}
		}
	}
	if g.nat && !g.alone() {
		usual = min(usual, internetMTU)
	}
	if g.own.Addr().Is4() {
		return room{usual - overhead4, usual - conduitOverhead4, usual - conduitOverhead4 - overhead4}
	}
	return room{usual - overhead6, usual - conduitOverhead6, usual - conduitOverhead6 - overhead4}
}

// tunnel joins a network's bridge to those of the other nodes. The kernel is
// told where each container is: it learns nothing, floods nothing, and answers
// ARP itself.
func (g underlay) tunnel(n names, p plan) link {
	return link{
		Kind: "vxlan", Alias: n.alias(string(p.ID) + " on other nodes"), MTU: p.mtu, Master: p.bridge, Up: true,
		VNI: p.VNI, Local: g.local(), Stations: g.relayed(g.member[p.ID]), IPv6: p.six.subnet.IsValid(), Neighbors: g.also[p.ID],
	}
}

// neighbors lists the IPv6 addresses of containers on other nodes, by network.
func neighbors(cfg Config, others map[swarm.NodeID]netip.Addr) map[swarm.NetworkID]neighbors6 {
	all := map[swarm.NetworkID]neighbors6{}
	dual := map[swarm.NetworkID]swarm.IPv6{}
	for _, network := range cfg.Networks {
		if network.IPv6.Enabled {
			all[network.ID], dual[network.ID] = neighbors6{}, network.IPv6
		}
	}
	if len(dual) == 0 {
		return nil
	}
	for _, neighbor := range cfg.Neighbors {
		if _, known := others[neighbor.Node]; !known {
			continue
		}
		for _, a := range neighbor.Addresses {
			ip, err := netip.ParseAddr(a.IP)
			if six := dual[a.Network].Address(a); six.IsValid() && err == nil {
				all[a.Network][six] = ip
			}
		}
	}
	return all
}
