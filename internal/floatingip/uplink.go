package floatingip

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
)

// silentAfter is the number of consecutive rounds without a response that make a probe Silent.
const silentAfter = 3

// uplinkProber finds out what a node reaches on the link of the floating IP. A VM's link stays up
// whatever happens to the network behind it.
type uplinkProber struct {
	gateway, anyHost, ping probeHistory
	witness                netip.Addr
	echoed                 netip.Addr // the last host that replied to a ping
}

type probeHistory struct {
	misses int
	result election.Probe
}

func (h *probeHistory) observe(asked, responded bool) {
	switch {
	case !asked:
		*h = probeHistory{}
	case responded:
		*h = probeHistory{result: election.Responds}
	default:
		if h.misses++; h.misses >= silentAfter {
			h.result = election.Silent
		}
	}
}

// probe runs one round. The addresses of members and witnesses may be empty or invalid.
func (p *uplinkProber) probe(on link, floating netip.Addr, members, witnesses []string) election.Uplink {
	if len(on.mac) != macLength { // a tunnel has no neighbors
		*p = uplinkProber{}
		return election.Uplink{}
	}
	var failed error
	ask := func(by func(...netip.Addr) (netip.Addr, error), groups ...[]netip.Addr) (responder netip.Addr) {
		for _, targets := range groups {
			if len(targets) > 0 && !responder.IsValid() {
				var err error
				responder, err = by(targets...)
				failed = errors.Join(failed, err)
			}
		}
		return responder
	}
	gateway, peers := on.gateway(), on.parseNeighbors(members)
	routed := gateway.IsValid() && ask(on.solicit, []netip.Addr{gateway}).IsValid()
	if p.gateway.observe(gateway.IsValid() && failed == nil, routed); routed {
		p.witness = gateway
	} else {
		p.witness = cmp.Or(on.recentNeighbor(slices.Concat(peers, []netip.Addr{floating})), p.witness)
	}
	outsiders := on.parseNeighbors(slices.Concat(witnesses, []string{p.witness.String()}))
	heard := routed || ask(on.solicit, outsiders, peers).IsValid()
	p.anyHost.observe((gateway.IsValid() || len(outsiders)+len(peers) > 0) && failed == nil, heard)

	echoed := ask(on.ping, outsiders, peers)
	p.echoed = cmp.Or(echoed, p.echoed)
	p.ping.observe(p.echoed.IsValid() && failed == nil, echoed.IsValid()) // a node that never got a reply may filter ping
	return election.Uplink{
		Gateway: p.gateway.result, AnyHost: p.anyHost.result, Ping: p.ping.result,
		Witness: textOf(p.witness), Echoed: textOf(p.echoed),
	}
}

func textOf(ip netip.Addr) string {
	if !ip.IsValid() {
		return ""
	}
	return ip.String()
}

func (l link) parseNeighbors(texts []string) (all []netip.Addr) {
	for _, text := range texts {
		if ip, err := netip.ParseAddr(text); err == nil && ip.Is4() == l.own.Is4() && ip != l.own && !slices.Contains(all, ip) {
			all = append(all, ip)
		}
	}
	return all
}

// gateway returns the next hop from the link to the Internet, or the zero address.
func (l link) gateway() netip.Addr {
	routes, _ := netlink.RouteGetWithOptions(internetAddress(l.own), &netlink.RouteGetOptions{OifIndex: l.index, SrcAddr: l.own.AsSlice()})
	if len(routes) == 0 || routes[0].LinkIndex != l.index {
		return netip.Addr{}
	}
	return toAddr(routes[0].Gw)
}

// recentNeighbor returns the host that the kernel last confirmed as reachable, such as a client, or the
// zero address. It skips the hosts that have the hardware address of one of except.
func (l link) recentNeighbor(except []netip.Addr) netip.Addr {
	all, _ := netlink.NeighList(l.index, familyOf(l.own)) // the previous witness stays
	members := map[string]bool{}
	for _, n := range all {
		if slices.Contains(except, toAddr(n.IP)) {
			members[string(n.HardwareAddr)] = true
		}
	}
	const resolved = netlink.NUD_REACHABLE | netlink.NUD_STALE | netlink.NUD_DELAY | netlink.NUD_PROBE
	all = slices.DeleteFunc(all, func(n netlink.Neigh) bool { return n.State&resolved == 0 || members[string(n.HardwareAddr)] })
	if len(all) == 0 {
		return netip.Addr{}
	}
	return toAddr(slices.MinFunc(all, func(a, b netlink.Neigh) int { return cmp.Compare(a.Confirmed, b.Confirmed) }).IP)
}
