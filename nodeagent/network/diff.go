package network

import (
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/persistent"
	"github.com/gitswarm/gitswarm/nodeagent/network/connections"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
)

// diffLinks lists, link by link, what makes have's bridges, tunnels and conduits
// those of want. Those that go are last: bridges lose their ports first.
func diffLinks(want, have *space) [][]change {
	var all [][]change
	for _, name := range sorted(want.Links) {
		all = append(all, diffLink(name, want.Links[name], have))
	}
	for _, name := range sorted(have.Links) {
		if _, ok := want.Links[name]; !ok && have.Links[name].Kind != "veth" && !have.Links[name].between() {
			all = append(all, []change{delLink{name}})
		}
	}
	return slices.DeleteFunc(all, func(c []change) bool { return len(c) == 0 })
}

func diffLink(name string, want link, have *space) []change {
	var all []change
	add := map[string]change{
		"bridge": addBridge{name, want}, "vxlan": addTunnel{name, want}, "wireguard": addConduit{name, want}, gateKind: addGateLink{name, want},
	}[want.Kind]
	there, ok := have.Links[name]
	switch {
	case !ok:
		all = append(all, add)
	case another(want, there):
		all = append(all, delLink{name}, add)
		there = link{}
	case there.Master != want.Master: // the bridge forgot what was behind its port
		all, there.Stations = append(all, setLink{name, want}), nil
	case there.MTU != want.MTU || !there.Up:
		all = append(all, setLink{name, want})
	}
	if there.Drifted {
		all = append(all, setSysctls{name, want})
	}
	if there.Strict != want.Strict {
		all = append(all, setStrict{name})
	}
	if there.Echo != want.Echo {
		all = append(all, setEcho{name, want.Echo})
	}
	if there.Proxy != want.Proxy {
		all = append(all, setProxy{name, want.Proxy})
	}
	if there.Key != want.Key || there.Port != want.Port {
		all = append(all, setKey{name, want})
	}
	before, after := diff6(name, want, there)
	all = append(all, before...)
	all = append(all, newPeers(name, want, there)...)
	all = append(all, newStations(name, want, there.Stations)...)
	all = append(all, newNeighbors(name, want.Neighbors, there.Neighbors)...)
	all = append(all, diffAddresses(name, want.Addresses, there.Addresses)...)
	return append(all, after...)
}

// another reports whether a link has to be made anew to become the other.
func another(want, have link) bool {
	return want.Kind != have.Kind || want.MAC != "" && want.MAC != have.MAC || want.VNI != have.VNI || !sameLocal(want.Local, have.Local)
}

func diffAddresses(name string, want, have []netip.Prefix) []change {
	var all []change
	for _, a := range have {
		if !slices.Contains(want, a) {
			all = append(all, delAddress{name, a})
		}
	}
	for _, a := range want {
		if !slices.Contains(have, a) {
			all = append(all, addAddress{name, a})
		}
	}
	return all
}

// diffContainer lists what makes a namespace and its ends in the host those of the
// container. Changes to the host's ends come apart: they are done there.
func diffContainer(want container, have, host *space) (inside, outside []change) {
	routed := true // routes go with their links and addresses
	for _, outer := range sorted(want.outer) {
		inner := want.ends[outer]
		out, in := want.outer[outer], want.inner.Links[inner]
		haveOut, okOut := host.Links[outer]
		haveIn, okIn := have.Links[inner]

		if !okOut || !okIn || haveIn.MAC != in.MAC {
			if okOut {
				outside = append(outside, delLink{outer})
			} else if okIn {
				inside = append(inside, delLink{inner})
			}
			inside = append(inside, addPair{outer, inner, out, in})
			haveIn, haveOut, routed = link{MTU: in.MTU, Up: true}, out, false
		}
		if haveOut.MTU != out.MTU || haveOut.Master != out.Master || haveOut.Hairpin != out.Hairpin || !haveOut.Up {
			outside = append(outside, setLink{outer, out})
		}
		before, after := diff6(inner, in, haveIn)
		addresses := diffAddresses(inner, in.Addresses, haveIn.Addresses)
		inside = slices.Concat(inside, before, addresses, after)
		routed = routed && len(addresses) == 0
		if haveIn.MTU != in.MTU || !haveIn.Up {
			inside = append(inside, setLink{inner, in})
		}
	}
	for _, f := range []family{ip4, ip6} {
		gateway, there := *want.inner.gateway(f), *have.gateway(f)
		if (!routed || gateway != there) && (gateway.IsValid() || there.IsValid()) {
			inside = append(inside, setDefault{f, gateway})
		}
	}
	return inside, outside
}

// diffTable lists what makes table have that of want. It is one transaction, but
// where maps of verdicts change: a packet that is on its way finds their new elements
// at once, and a new chain only if it set out after the transaction. So chains and
// what they lead to are there before anything points to them, and go after that:
// see transaction.apart.
func diffTable(name tableName, want, have *table) []change {
	if want == have {
		return nil
	}
	var all []change
	isNew := have == nil
	if isNew {
		all = append(all, addTable{name})
		have = newTable()
	}

	for _, s := range sorted(want.Sets) {
		if _, ok := have.Sets[s]; !ok {
			all = append(all, addSet{name, s, want.Sets[s]})
		}
	}
	for _, c := range sorted(want.Chains) {
		if _, ok := have.Chains[c]; !ok {
			all = append(all, addChain{name, c, want.Chains[c]})
		}
	}
	before, after := []change{}, []change{}
	for _, s := range sorted(want.Sets) {
		came, changed, gone := diffElements(name, s, want.Sets[s], have.Sets[s])
		all, before, after = append(all, came...), append(before, changed...), append(after, gone...)
	}
	var rules []change
	for _, c := range sorted(want.Chains) {
		_, old := have.Chains[c]
		switch {
		case !old && want.Chains[c].Hook == "":
			all = append(all, setRules{name, c, want.Chains[c].Rules, old})
		case !old || !sameRules(want.Chains[c].Rules, have.Chains[c].Rules):
			rules = append(rules, setRules{name, c, want.Chains[c].Rules, old})
		}
	}
	all = slices.Concat(all, before, rules, after)
	for _, c := range sorted(have.Chains) {
		if _, ok := want.Chains[c]; !ok {
			all = append(all, setRules{name, c, nil, true}, delChain{name, c})
		}
	}
	for _, s := range sorted(have.Sets) {
		if _, ok := want.Sets[s]; !ok {
			all = append(all, delSet{name, s})
		}
	}
	if isNew {
		return all
	}
	return append(all, diffFlows(name, want, have, all)...)
}

func sameRules(a, b []rule) bool {
	return slices.EqualFunc(a, b, func(a, b rule) bool { return a.Sum == b.Sum })
}

// diffElements lists the elements of a set that differ. Of what chains lead to, those
// that are new come first, and those that are gone go last.
func diffElements(name tableName, s string, want, have set) (came, changed, left []change) {
	gone, come := persistent.Differences(want.Elements, have.Elements)
	if want.leads() {
		old, isNew := keysOf(gone), keysOf(come)
		first := slices.DeleteFunc(slices.Clone(come), func(e persistent.Entry[string, string]) bool { return old[e.Key] })
		last := slices.DeleteFunc(slices.Clone(gone), func(e persistent.Entry[string, string]) bool { return isNew[e.Key] })
		come = slices.DeleteFunc(come, func(e persistent.Entry[string, string]) bool { return !old[e.Key] })
		gone = slices.DeleteFunc(gone, func(e persistent.Entry[string, string]) bool { return !isNew[e.Key] })
		if len(first) > 0 {
			came = []change{addElements{name, s, want, elementsOf(first)}}
		}
		if len(last) > 0 {
			left = []change{delElements{name, s, want, elementsOf(last)}}
		}
	}
	if len(gone) > 0 {
		changed = append(changed, delElements{name, s, want, elementsOf(gone)})
	}
	if len(come) > 0 {
		changed = append(changed, addElements{name, s, want, elementsOf(come)})
	}
	return came, changed, left
}

func keysOf(entries []persistent.Entry[string, string]) map[string]bool {
	keys := make(map[string]bool, len(entries))
	for _, e := range entries {
		keys[e.Key] = true
	}
	return keys
}

// leads reports whether the set is a map of what chains lead to.
func (s set) leads() bool { return len(s.Value) > 0 && s.Value[0] != nft.TypeVerdict }

// points reports whether the set is a map that leads to chains.
func (s set) points() bool { return len(s.Value) > 0 && s.Value[0] == nft.TypeVerdict }

// elementsOf says the same of a set that a map says of its entries, in no order.
func elementsOf(entries []persistent.Entry[string, string]) []element {
	all := make([]element, len(entries))
	for i, e := range entries {
		all[i] = element{e.Key, e.Value}
	}
	return all
}

// diffFlows lists the fronts whose UDP conversations must find another backend:
// theirs left, or they found none so far. Only those of the changes can be.
func diffFlows(name tableName, want, have *table, changes []change) []change {
	var all []change
	for _, pair := range [][2]string{{"vips", "tasks"}, {"ports", "backends"}, {"ports_at", "backends_at"}} {
		for _, front := range sorted(movedFronts(pair[1], changes)) {
			before, after := backendsOf(have.Sets[pair[1]], front), backendsOf(want.Sets[pair[1]], front)
			gone := slices.DeleteFunc(before, func(a netip.Addr) bool { return slices.Contains(after, a) })
			_, wanted := want.Sets[pair[0]].Elements.Get(front)
			if isNew := len(before) == 0 && wanted && have.Sets[pair[0]].Elements != nil; isNew || len(gone) > 0 {
				all = append(all, forget(name, front, gone))
			}
		}
	}
	return slices.DeleteFunc(all, func(c change) bool { return c == nil })
}

// movedFronts returns the fronts for which a set of backends changes.
func movedFronts(backends string, changes []change) map[string]bool {
	moved := map[string]bool{}
	note := func(set string, elements []element) {
		for _, e := range elements {
			if cut := strings.LastIndex(e.key, " . "); set == backends && cut > 0 {
				moved[e.key[:cut]] = true
			}
		}
	}
	for _, c := range changes {
		switch c := c.(type) {
		case addElements:
			note(c.name, c.elements)
		case delElements:
			note(c.name, c.elements)
		}
	}
	return moved
}

// backendsOf returns the addresses of a front's backends, which are numbered.
func backendsOf(backends set, front string) (all []netip.Addr) {
	for i := 0; ; i++ {
		target, there := backends.Elements.Get(front + " . " + nft.Mark(i))
		if !there {
			return all
		}
		address, _, _ := strings.Cut(target, " . ")
		if ip, err := netip.ParseAddr(address); err == nil {
			all = append(all, ip)
		}
	}
}

// forget parses a front: an address, a protocol and a port, or all three. TCP
// has nothing to forget.
func forget(name tableName, front string, gone []netip.Addr) change {
	c := forgetFlows{connections.Flows{IPv6: name.family == ip6.name, Gone: gone}}
	for _, part := range strings.Split(front, " . ") {
		if ip, err := netip.ParseAddr(part); err == nil {
			c.To = ip
		} else if port, err := strconv.ParseUint(part, 10, 16); err == nil {
			c.Port = uint16(port)
		} else if part != "udp" {
			return nil
		}
	}
	return c
}
