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
	canPing                bool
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
	ask := func(by func(...netip.Addr) (netip.Addr, error), targets ...netip.Addr) bool {
		if len(targets) == 0 {
			return false
		}
		responder, err := by(targets...)
		failed = errors.Join(failed, err)
		return responder.IsValid()
	}
	gateway, peers := on.gateway(), on.parseNeighbors(members)
	routed := gateway.IsValid() && ask(on.solicit, gateway)
	if p.gateway.observe(gateway.IsValid() && failed == nil, routed); routed {
		p.witness = gateway
	} else {
		p.witness = cmp.Or(on.recentNeighbor(slices.Concat(peers, []netip.Addr{floating})), p.witness)
	}
	outsiders := on.parseNeighbors(slices.Concat(witnesses, []string{p.witness.String()}))
	heard := routed || ask(on.solicit, outsiders...) || ask(on.solicit, peers...)
	p.anyHost.observe((gateway.IsValid() || len(outsiders)+len(peers) > 0) && failed == nil, heard)

	// A member's firewall may ignore ping, so only an outsider's reply, which all members get alike, is
	// a response. Any reply shows that the node can ping at all.
	echoed := ask(on.ping, outsiders...)
	inconclusive := !echoed && ask(on.ping, peers...)
	p.canPing = p.canPing || echoed || inconclusive
	p.ping.observe(p.canPing && !inconclusive && failed == nil, echoed)

	uplink := election.Uplink{Gateway: p.gateway.result, AnyHost: p.anyHost.result, Ping: p.ping.result}
	if p.witness.IsValid() {
		uplink.Witness = p.witness.String()
	}
	return uplink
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
