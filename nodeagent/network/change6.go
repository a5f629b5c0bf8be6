package network

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// setIPv6 turns IPv6 on or off at a link. Addresses are given and never found:
// no router is heard, and since nobody else can have one of them, none is tried
// first, which would take a second (RFC 4862 section 5.4).
type setIPv6 struct {
	link string
	kind string
	on6  bool
}

func (c setIPv6) values() map[string]string {
	conf := "net/ipv6/conf/" + c.link + "/"
	if !c.on6 {
		return map[string]string{conf + "disable_ipv6": "1"}
	}
	values := map[string]string{
		conf + "accept_dad": "0", conf + "accept_ra": "0", conf + "accept_redirects": "0", conf + "autoconf": "0",
		conf + "disable_ipv6": "0", // after those before it
	}
	if c.kind == "vxlan" || c.kind == gateKind {
		values[conf+"addr_gen_mode"] = "1" // it has no address, not even a link-local one
	}
	if c.kind == "veth" {
		values["net/ipv6/conf/all/accept_dad"] = "0" // in a container: the kernel asks both
	}
	return values
}

func (c setIPv6) String() string {
	var lines []string
	values := c.values()
	for _, key := range sorted(values) {
		lines = append(lines, "sysctl -w "+strings.ReplaceAll(key, "/", ".")+"="+values[key])
	}
	return strings.Join(lines, "\n")
}

func (c setIPv6) on(w kernelState, space string) {
	l := w.space(space).Links[c.link]
	l.IPv6 = c.on6
	w.space(space).Links[c.link] = l
}

// neighbors6 are IPv6 addresses behind a tunnel, each with the IPv4 address of the
// same container: its hardware address is made of that.
type neighbors6 = map[netip.Addr]netip.Addr

// neighbor6 is one of them.
type neighbor6 struct{ address, of netip.Addr }

// addNeighbors has a tunnel answer who asks for an address behind it.
type addNeighbors struct {
	tunnel    string
	neighbors []neighbor6
}

func (c addNeighbors) String() string {
	lines := make([]string, len(c.neighbors))
	for i, n := range c.neighbors {
		lines[i] = fmt.Sprintf("ip neigh replace %s lladdr %s dev %s nud permanent", n.address, mac(n.of), c.tunnel)
	}
	return strings.Join(lines, "\n")
}

func (c addNeighbors) on(w kernelState, space string) {
	l := w.space(space).Links[c.tunnel]
	if l.Neighbors = maps.Clone(l.Neighbors); l.Neighbors == nil {
		l.Neighbors = neighbors6{}
	}
	for _, n := range c.neighbors {
		l.Neighbors[n.address] = n.of
	}
	w.space(space).Links[c.tunnel] = l
}

type delNeighbors struct {
	tunnel    string
	neighbors []neighbor6
}

func (c delNeighbors) String() string {
	lines := make([]string, len(c.neighbors))
	for i, n := range c.neighbors {
		lines[i] = fmt.Sprintf("ip neigh del %s dev %s", n.address, c.tunnel)
	}
	return strings.Join(lines, "\n")
}

func (c delNeighbors) on(w kernelState, space string) {
	l := w.space(space).Links[c.tunnel]
	l.Neighbors = maps.Clone(l.Neighbors)
	for _, n := range c.neighbors {
		delete(l.Neighbors, n.address)
	}
	w.space(space).Links[c.tunnel] = l
}

// newNeighbors lists those that a tunnel does not know, or takes for others.
func newNeighbors(tunnel string, want, have neighbors6) []change {
	if come := missing(want, have, func(is, was netip.Addr) bool { return is == was }); len(come) > 0 {
		return []change{addNeighbors{tunnel, come}}
	}
	return nil
}

// staleNeighbors lists those that are behind a tunnel no more.
func staleNeighbors(tunnel string, want, have neighbors6) []change {
	if gone := missing(have, want, func(_, _ netip.Addr) bool { return true }); len(gone) > 0 {
		return []change{delNeighbors{tunnel, gone}}
	}
	return nil
}

// missing lists what is in one and not in the other, by address.
func missing(one, other neighbors6, same func(a, b netip.Addr) bool) []neighbor6 {
	var all []neighbor6
	for address, of := range one {
		if there, known := other[address]; !known || !same(of, there) {
			all = append(all, neighbor6{address, of})
		}
	}
	slices.SortFunc(all, func(a, b neighbor6) int { return a.address.Compare(b.address) })
	return all
}

// diff6 lists what turns a link's IPv6 on, before its addresses come, or off,
// once they are gone.
func diff6(name string, want, have link) (before, after []change) {
	c := []change{setIPv6{name, want.Kind, want.IPv6}}
	switch {
	case want.IPv6 == have.IPv6:
		return nil, nil
	case want.IPv6:
		return c, nil
	}
	return nil, c
}

// diffTable6 lists what makes have's table of IPv6 that of the space. One that is
// there no more has to go later, after the links that it kept apart: see staleTable6.
func (s *space) diffTable6(name tableName, have *space) []change {
	if s.Table6 == nil {
		return nil
	}
	return diffTable(name, s.Table6, have.Table6)
}

func (s *space) staleTable6(name tableName, have *space) []change {
	if s.Table6 != nil || have == nil || have.Table6 == nil {
		return nil
	}
	var gone []change
	for _, backends := range []string{"backends", "backends_at"} { // no later table would miss them
		_, all, _ := diffElements(name, backends, set{}, have.Table6.Sets[backends])
		gone = append(gone, all...)
	}
	return append([]change{delTable{name}}, diffFlows(name, newTable(), have.Table6, gone)...)
}
