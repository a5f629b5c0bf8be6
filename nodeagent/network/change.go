package network

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/nodeagent/network/connections"
	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
)

// change is one thing to do to a namespace. It prints itself as the command of
// ip(8), nft(8), sysctl(8) or conntrack(8) that would do it, and it can be done
// to a kernelState instead of a kernel.
type change interface {
	String() string
	on(w kernelState, space string)
}

type addBridge struct {
	name string
	link link
}

func (c addBridge) String() string {
	return fmt.Sprintf("ip link add %s address %s mtu %d up type bridge", c.name, c.link.MAC, c.link.MTU)
}

func (c addBridge) on(w kernelState, space string) {
	made := c.link
	made.Addresses, made.Proxy, made.Strict, made.Echo, made.IPv6 = nil, false, false, 0, false
	w.space(space).Links[c.name] = made
}

// addPair makes a veth pair: outer in the host, inner in the namespace, both up.
type addPair struct {
	outerName, innerName string
	outer, inner         link
}

func (c addPair) String() string {
	return fmt.Sprintf("ip link add %s mtu %d master %s up netns host type veth peer name %s address %s up",
		c.outerName, c.outer.MTU, c.outer.Master, c.innerName, c.inner.MAC)
}

func (c addPair) on(w kernelState, space string) {
	made := c.inner
	made.Addresses, made.IPv6 = nil, false
	w.space(space).Links[c.innerName] = made
	w.space("").Links[c.outerName] = c.outer
}

// setLink gives a link its MTU and its master, and sets it up.
type setLink struct {
	name string
	link link
}

func (c setLink) String() string {
	s := fmt.Sprintf("ip link set %s mtu %d", c.name, c.link.MTU)
	if c.link.Master != "" {
		s += " master " + c.link.Master
	}
	if c.link.Hairpin {
		return s + " up type bridge_slave hairpin on"
	}
	return s + " up"
}

func (c setLink) on(w kernelState, space string) {
	l := w.space(space).Links[c.name]
	l.MTU, l.Master, l.Hairpin, l.Up = c.link.MTU, c.link.Master, c.link.Hairpin, true
	w.space(space).Links[c.name] = l
}

type delLink struct{ name string }

func (c delLink) String() string { return "ip link del " + c.name }

func (c delLink) on(w kernelState, space string) { delLinks{[]string{c.name}}.on(w, space) }

// delLinks removes links in one go: the kernel waits for other processors once.
type delLinks struct{ names []string }

func (c delLinks) String() string {
	lines := make([]string, len(c.names))
	for i, name := range c.names {
		lines[i] = delLink{name}.String()
	}
	return strings.Join(lines, "\n")
}

func (c delLinks) on(w kernelState, space string) {
	s := w.space(space)
	for _, name := range c.names {
		delete(s.Links, name)
	}
	s.Routes = maps.Clone(s.Routes)
	maps.DeleteFunc(s.Routes, func(_ route, h hop) bool { return slices.Contains(c.names, h.Link) })
	for name, l := range s.Links {
		if slices.Contains(c.names, l.Master) {
			l.Master = ""
			s.Links[name] = l
		}
	}
}

type addAddress struct {
	link    string
	address netip.Prefix
}

func (c addAddress) String() string { return fmt.Sprintf("ip addr add %s dev %s", c.address, c.link) }

func (c addAddress) on(w kernelState, space string) {
	l := w.space(space).Links[c.link]
	l.Addresses = append(slices.Clone(l.Addresses), c.address)
	slices.SortFunc(l.Addresses, netip.Prefix.Compare)
	w.space(space).Links[c.link] = l
}

type delAddress struct {
	link    string
	address netip.Prefix
}

func (c delAddress) String() string { return fmt.Sprintf("ip addr del %s dev %s", c.address, c.link) }

func (c delAddress) on(w kernelState, space string) {
	l := w.space(space).Links[c.link]
	l.Addresses = slices.DeleteFunc(slices.Clone(l.Addresses), func(a netip.Prefix) bool { return a == c.address })
	w.space(space).Links[c.link] = l
}

// setDefault replaces the default route of a family; the zero gateway removes it.
type setDefault struct {
	family  family
	gateway netip.Addr
}

func (c setDefault) String() string {
	command := c.family.ip() + "route"
	if !c.gateway.IsValid() {
		return command + " del default"
	}
	return command + " replace default via " + c.gateway.String()
}

func (c setDefault) on(w kernelState, space string) { *w.space(space).gateway(c.family) = c.gateway }

type setForwarding struct{ off bool }

func (c setForwarding) String() string { return "sysctl -w net.ipv4.ip_forward=" + c.value() }

func (c setForwarding) value() string {
	if c.off {
		return "0"
	}
	return "1"
}

func (c setForwarding) on(w kernelState, space string) { w.space(space).Forwarding = !c.off }

// addTable adds an empty table. All changes of a table that follow one another
// are one transaction.
type addTable struct{ table tableName }

func (c addTable) String() string { return "nft add table " + c.table.String() }

func (c addTable) on(w kernelState, space string) { *w.space(space).place(c.table) = newTable() }

type delTable struct{ table tableName }

func (c delTable) String() string { return "nft delete table " + c.table.String() }

func (c delTable) on(w kernelState, space string) { *w.space(space).place(c.table) = nil }

type addSet struct {
	table tableName
	name  string
	set   set
}

func (c addSet) String() string {
	if c.set.Key[0] == nft.TypeVNI {
		return fmt.Sprintf("nft add set %s %s { typeof %s; }", c.table, c.name, nft.TypeVNI)
	}
	kind, types := "set", strings.Join(c.set.Key, " . ")
	if len(c.set.Value) > 0 {
		kind, types = "map", types+" : "+strings.Join(c.set.Value, " . ")
	}
	return fmt.Sprintf("nft add %s %s %s { type %s; }", kind, c.table, c.name, types)
}

func (c addSet) on(w kernelState, space string) {
	w.space(space).table(c.table).Sets[c.name] = set{Key: c.set.Key, Value: c.set.Value, Elements: new(elements)}
}

type delSet struct {
	table tableName
	name  string
}

func (c delSet) String() string { return fmt.Sprintf("nft delete set %s %s", c.table, c.name) }

func (c delSet) on(w kernelState, space string) { delete(w.space(space).table(c.table).Sets, c.name) }

type addChain struct {
	table tableName
	name  string
	chain chain
}

func (c addChain) String() string {
	s := fmt.Sprintf("nft add chain %s %s", c.table, c.name)
	if c.chain.Hook != "" {
		s += fmt.Sprintf(" { type %s hook %s priority %d; }", c.chain.Type, c.chain.Hook, c.chain.Priority)
	}
	return s
}

func (c addChain) on(w kernelState, space string) {
	made := c.chain
	made.Rules = nil
	w.space(space).table(c.table).Chains[c.name] = made
}

type delChain struct {
	table tableName
	name  string
}

func (c delChain) String() string { return fmt.Sprintf("nft delete chain %s %s", c.table, c.name) }

func (c delChain) on(w kernelState, space string) {
	delete(w.space(space).table(c.table).Chains, c.name)
}

// setRules replaces all rules of a chain.
type setRules struct {
	table tableName
	chain string
	rules []rule
	flush bool // there may be older ones
}

func (c setRules) String() string {
	var lines []string
	if c.flush {
		lines = append(lines, fmt.Sprintf("nft flush chain %s %s", c.table, c.chain))
	}
	for _, r := range c.rules {
		lines = append(lines, fmt.Sprintf("nft add rule %s %s %s", c.table, c.chain, r.Text))
	}
	return strings.Join(lines, "\n")
}

func (c setRules) on(w kernelState, space string) {
	t := w.space(space).table(c.table)
	ch := t.Chains[c.chain]
	ch.Rules = c.rules
	t.Chains[c.chain] = ch
}

// element is one entry of a set or map.
type element struct{ key, value string }

func (e element) String() string {
	if e.value == "" {
		return e.key
	}
	return e.key + " : " + e.value
}

type addElements struct {
	table    tableName
	name     string
	set      set // what it is once all its elements came and went
	elements []element
}

func (c addElements) String() string {
	return fmt.Sprintf("nft add element %s %s { %s }", c.table, c.name, join(c.elements))
}

func (c addElements) on(w kernelState, space string) {
	w.space(space).table(c.table).Sets[c.name] = c.set
}

type delElements struct {
	table    tableName
	name     string
	set      set
	elements []element
}

func (c delElements) String() string {
	return fmt.Sprintf("nft delete element %s %s { %s }", c.table, c.name, join(c.elements))
}

func (c delElements) on(w kernelState, space string) {
	w.space(space).table(c.table).Sets[c.name] = c.set
}

func join(elements []element) string {
	elements = slices.SortedFunc(slices.Values(elements), func(a, b element) int { return strings.Compare(a.key, b.key) })
	parts := make([]string, len(elements))
	for i, e := range elements {
		parts[i] = e.String()
	}
	return strings.Join(parts, ", ")
}

// forgetFlows has UDP conversations with a front find a backend that is there. TCP
// connections are left to finish.
type forgetFlows struct{ connections.Flows }

func (forgetFlows) on(kernelState, string) {}
