package network

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
)

// encryptedOnly is the set of containers elsewhere that nothing may go to in clear. In the
// kernel it keeps its old name, which tables in force have.
const encryptedOnly = "secret"

// overlaySets are the sets that the host's table has only beside other nodes.
func overlaySets(f family) map[string]set {
	sets := map[string]set{
		"meshes":      {Key: []string{nft.TypeLink}},                                               // the parts of the mesh
		"origins":     {Key: []string{nft.TypeLink, nft.TypeMAC}, Value: []string{nft.TypeNumber}}, // their marks, by part and sender
		"doors":       {Key: []string{nft.TypeLink, f.address, nft.TypeProto, nft.TypePort}},       // containers here with published ports, each with the part that connections may come by
		"homes":       {Key: []string{nft.TypeAddress, nft.TypeAddress}},                           // containers elsewhere, each with its node
		"conduits":    {Key: []string{nft.TypeLink}},
		"encrypting":  {Key: []string{nft.TypeLink}},                  // conduits, and what is inside of them
		"remote":      {Key: []string{nft.TypeLink, nft.TypeAddress}}, // containers behind conduits, each with its network's bridge
		encryptedOnly: {Key: []string{nft.TypeAddress}},
	}
	for name, s := range sets {
		s.Elements = new(elements)
		sets[name] = s
	}
	return sets
}

// guardSets are those that guardFamily needs.
func guardSets(f family) map[string]set {
	return map[string]set{
		"members": {Key: []string{f.address}, Elements: new(elements)}, // other nodes, as they reach this one
		"tunnels": {Key: []string{nft.TypeVNI}, Elements: new(elements)},
	}
}

// guard keeps frames out that come from no node of the cluster: VXLAN itself
// asks nobody who he is. Other programs' tunnels are let alone.
//
// What a container sends leaves as its node's own, which the others believe. So
// it can send nothing to where they take frames, of whatever network; and they
// take none at their other addresses.
func (g underlay) guard(host *space) {
	if g.alone() {
		return
	}
	_, encrypted := host.Table.Sets["conduits"]
	if !g.own.Addr().Is4() {
		if host.Table6 == nil {
			host.Table6 = hostTable(ip6)
		}
		g.guardFamily(ip6, host.Table6, host.Links)
		if !encrypted {
			return
		}
	}
	g.guardFamily(ip4, host.Table, host.Links) // conduits have IPv4 inside, whatever the nodes speak
	if encrypted {
		host.Table.guardCovered(g.own.Port())
	}
}

// guardFamily guards the tunnels between addresses of a family.
func (g underlay) guardFamily(f family, t *table, tunnels map[string]link) {
	maps.Copy(t.Sets, guardSets(f))
	for _, via := range g.others {
		if at := f.end(via); at.IsValid() {
			t.add("members", at.String())
		}
	}
	for _, l := range tunnels {
		if l.Kind == "vxlan" && f.end(l.Local.Addr()) == l.Local.Addr() {
			t.add("tunnels", strconv.Itoa(int(l.VNI)))
		}
	}
	own := f.end(g.own.Addr())
	ours := []clause{datagramTo(g.own.Port()), in("tunnels", vni())}
	free := append(ours[:2:2], untracked()) // tracking them costs a tenth of their speed and tells nothing
	arrives := []clause{within(f.daddr(), netip.PrefixFrom(own, own.BitLen()))}
	if g.nat && own == g.own.Addr() { // the destination is one of the private addresses by now
		arrives = []clause{notIn("bridges", iifname()), toThisNode()}
	}
	admit := func(where ...clause) rule {
		return newRule(slices.Concat(ours, []clause{in("members", f.saddr())}, where, []clause{untracked(), accept()})...)
	}
	t.Chains["guard"] = chain{Type: "filter", Hook: "prerouting", Priority: -300, Rules: []rule{
		admit(arrives...),
		newRule(append(ours[:2:2], toThisNode(), drop())...), // the node's virtual machines may have tunnels of their own
	}}
	if len(g.relays) > 0 {
		t.prepend("guard", admit(in("conduits", iifname()), within(f.daddr(), netip.PrefixFrom(relayAddress(own), 32))))
	}
	t.Chains["guard_out"] = chain{Type: "filter", Hook: "output", Priority: -300, Rules: []rule{newRule(free...)}}
	t.prepend("outward", newRule(datagramTo(g.own.Port()), in("members", f.daddr()), f.prohibit()))
}

// end is where a node's tunnels end in the family, zero if none does: those inside
// of conduits do in IPv4.
func (f family) end(node netip.Addr) netip.Addr {
	switch {
	case f.name == ip4.name:
		return meshAddress(node)
	case node.Is4():
		return netip.Addr{}
	}
	return node
}

// guardCovered lets what belongs into a conduit go and come no other way.
func (t *table) guardCovered(port uint16) {
	covered := []clause{datagramTo(port), isVNI(coveredVNI)}
	t.prepend("guard", newRule(append(covered, notIn("conduits", iifname()), drop())...))
	t.prepend("guard_out", newRule(append(covered, notIn("conduits", oifname()), drop())...))
}
