package network

import (
	"cmp"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/google/nftables/expr"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// handOver holds the addresses at which the proxy hands clients over to the host's table:
// one for each address that a port can be published at. They are the host's own,
// like all of 127.0.0.0/8, and packets from elsewhere never have them.
var handOver = netip.PrefixFrom(netip.AddrFrom4([4]byte{127, 103}), 16)

// forwarderSets are the sets that only tables of hosts with forwarded ports, and of the
// containers that these lead to, have. Their names stay: tables that are in force have them.
func forwarderSets() map[string]set {
	return map[string]set{
		"ushered": {Key: []string{nft.TypePort}, Elements: new(elements)},
		"told":    {Key: []string{nft.TypeProto, nft.TypePort}, Elements: new(elements)},
	}
}

// forward has the proxy listen on a published port, and returns the address where the
// table takes over.
func (s *space) forward(at string, port uint16) string {
	t := s.Table
	if s.Forwarded == nil {
		s.Forwarded = map[netip.AddrPort]netip.AddrPort{}
		t.Sets["ushered"] = forwarderSets()["ushered"]
		t.prepend("prerouting", newRule(within(daddr(), handOver), drop()))
		// While no proxy is there, nobody says so: clients try again within a second.
		t.Chains["unheard"] = chain{Type: "filter", Hook: "output", Priority: 0, Rules: []rule{
			newRule(noListener(), toFirstPacket(), in("ushered", sport()), drop()),
		}}
	}
	t.add("ushered", strconv.Itoa(int(port)))

	h := fnv32(at)
	to := netip.AddrFrom4([4]byte{127, 103, byte(h >> 8), byte(h)})
	from, _ := netip.ParseAddr(at)
	s.Forwarded[netip.AddrPortFrom(from, port)] = netip.AddrPortFrom(to, port)
	for _, f := range s.families() {
		if !from.IsValid() {
			s.tableOf(f).open(connectionTo(port))
		} else if f.has(from) {
			s.tableOf(f).open(within(f.daddr(), netip.PrefixFrom(from, from.BitLen())), connectionTo(port))
		}
	}
	return to.String()
}

// nearest are the backends that a published port leads to from a node.
func nearest(p swarm.Port, all []swarm.Backend, node swarm.NodeID) []swarm.Backend {
	if !p.PreferLocal {
		return all
	}
	own := slices.DeleteFunc(slices.Clone(all), func(b swarm.Backend) bool { return b.Node != node })
	if len(own) == 0 {
		return all
	}
	return own
}

// forwarderOnly returns the container's table with the ports closed to neighbours that
// the proxy forwards to: whoever connects there says who the client is, and is believed.
func forwarderOnly(f family, t *table, e Endpoint, services []swarm.AssignedService, plans map[swarm.NetworkID]plan) *table {
	ports := slices.Clone(e.Ports)
	if at, found := slices.BinarySearchFunc(services, e.Service, func(s swarm.AssignedService, id swarm.ServiceID) int { return cmp.Compare(s.ID, id) }); found {
		ports = append(ports, services[at].PortsOf(e.Task)...)
	}
	ports = slices.DeleteFunc(ports, func(p swarm.Port) bool { return !p.ProxyHeader })
	if len(ports) == 0 {
		return t
	}

	made := &table{Sets: maps.Clone(t.Sets), Chains: maps.Clone(t.Chains)}
	made.Sets["told"] = forwarderSets()["told"]
	for _, p := range ports {
		made.add("told", "tcp . "+strconv.Itoa(int(p.Target)))
	}
	// In the order in which they go: who jumps first.
	made.Chains["introduced"] = chain{Type: "filter", Hook: "input", Priority: 0, Rules: []rule{
		newRule(in("told", l4proto(), dport()), jump("neighbours")),
	}}
	rules := []rule{newRule(established(), accept())}
	for _, a := range ordered(e.Addresses) {
		p := plans[a.Network].of(f)
		if p.gateway.IsValid() { // that is the node's proxy; those of others come from no network's address
			rules = append(rules, newRule(within(f.saddr(), netip.PrefixFrom(p.gateway, p.gateway.BitLen())), accept()))
		}
		if p.subnet.IsValid() {
			rules = append(rules, f.forbid(within(f.saddr(), p.subnet))...)
		}
	}
	made.Chains["neighbours"] = chain{Rules: rules}
	return made
}

func sport() field { return header("th sport", expr.PayloadBaseTransportHeader, 0, 2) }

// toFirstPacket matches the reset that answers one (RFC 9293 section 3.10.7.1); one
// that ends a connection has a number.
func toFirstPacket() clause {
	return is(header("tcp sequence", expr.PayloadBaseTransportHeader, 4, 4), "0", make([]byte, 4))
}
