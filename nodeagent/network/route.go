package network

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
)

// pick says which packets a routing table other than the main one is for: those
// with a mark, or those that came in by a link.
type pick struct {
	Mark uint32
	From string
	IPv6 bool
	Old  bool // it has oldRulePriority; only observed
}

func (p pick) priority() int {
	if p.Old {
		return oldRulePriority
	}
	return rulePriority
}

func (p pick) String() string {
	if p.From != "" {
		return "iif " + p.From
	}
	return fmt.Sprintf("fwmark %#x", p.Mark)
}

func (p pick) family() family { return familyOf(p.IPv6) }

// route leads to other nodes.
type route struct {
	Table uint32 // 0 is the main one
	To    netip.Prefix
}

// hop is where a route leads: out by a link, and to a station behind it, if that
// link has any.
type hop struct {
	Link string
	Via  netip.Addr

	Source netip.Addr // for packets that have none yet; zero lets the kernel choose
}

// ip is how ip(8) is called for the routes and rules of a family.
func (f family) ip() string {
	return map[string]string{ip4.name: "ip ", ip6.name: "ip -6 "}[f.name]
}

// path is a route with its hop.
type path struct {
	route
	hop
}

func (p path) family() family { return familyOf(p.To.Addr().Is6()) }

// local reports whether the route gives the host an address.
func (p path) local() bool { return p.To.Addr() == oneself }

func (p path) to() string {
	text := p.To.Addr().String()
	if p.To.Bits() == 0 {
		text = "default"
	}
	if p.local() {
		text = "local " + text
	}
	if p.Via.IsValid() {
		text += " via " + p.Via.String()
	}
	text += " dev " + p.Link
	if p.Via.IsValid() {
		text += " onlink"
	}
	if p.Source.IsValid() {
		text += " src " + p.Source.String()
	}
	if p.Table != 0 {
		text += fmt.Sprintf(" table %d", p.Table)
	}
	return text
}

// routing is a change of routes and rules.
type routing struct {
	paths []path
	rules map[pick]uint32
}

func (r routing) empty() bool { return len(r.paths) == 0 && len(r.rules) == 0 }

func (r routing) picks() []pick {
	return slices.SortedFunc(maps.Keys(r.rules), func(a, b pick) int {
		return cmp.Or(cmp.Compare(a.Mark, b.Mark), cmp.Compare(a.From, b.From), cmp.Compare(a.family().size, b.family().size))
	})
}

// addRoutes adds routes, and then the rules that lead to them.
type addRoutes struct{ routing }

func (c addRoutes) String() string {
	var lines []string
	for _, p := range c.paths {
		lines = append(lines, p.family().ip()+"route replace "+p.to())
	}
	for _, p := range c.picks() {
		lines = append(lines, fmt.Sprintf("%srule add pref %d %s lookup %d", p.family().ip(), p.priority(), p, c.rules[p]))
	}
	return strings.Join(lines, "\n")
}

func (c addRoutes) on(w kernelState, space string) {
	s := w.space(space)
	s.Routes, s.Rules = maps.Clone(s.Routes), maps.Clone(s.Rules)
	if s.Routes == nil {
		s.Routes = map[route]hop{}
	}
	if s.Rules == nil {
		s.Rules = map[pick]uint32{}
	}
	for _, p := range c.paths {
		s.Routes[p.route] = p.hop
	}
	maps.Copy(s.Rules, c.rules)
}

// delRoutes removes rules, and then the routes that they led to.
type delRoutes struct{ routing }

func (c delRoutes) String() string {
	var lines []string
	for _, p := range c.picks() {
		lines = append(lines, fmt.Sprintf("%srule del pref %d %s lookup %d", p.family().ip(), p.priority(), p, c.rules[p]))
	}
	for _, p := range c.paths {
		lines = append(lines, p.family().ip()+"route del "+p.to())
	}
	return strings.Join(lines, "\n")
}

func (c delRoutes) on(w kernelState, space string) {
	s := w.space(space)
	s.Routes, s.Rules = maps.Clone(s.Routes), maps.Clone(s.Rules)
	for _, p := range c.paths {
		delete(s.Routes, p.route)
	}
	for p := range c.rules {
		delete(s.Rules, p)
	}
}

// newRoutes lists the routes and rules that are missing, and what containers
// have to hear of them.
func newRoutes(want, have *space) []change {
	come := routing{rules: map[pick]uint32{}}
	for r, h := range want.Routes {
		if have.Routes[r] != h {
			come.paths = append(come.paths, path{r, h})
		}
	}
	for p, table := range want.Rules {
		if have.Rules[p] != table {
			come.rules[p] = table
		}
	}
	if come.empty() {
		return nil
	}
	come.paths = sortPaths(come.paths)
	all := []change{addRoutes{come}}
	for _, name := range sorted(want.Links) {
		if l := want.Links[name]; l.Proxy {
			all = append(all, announceNew(name, l.Addresses[0], come.paths, have)...)
		}
	}
	return all
}

// successorRules lists the wanted rules if the host has an earlier release's. They must be there
// before the tables change to the new marks, and lead to the routes that exist.
func successorRules(want, have *space) []change {
	for p := range have.Rules {
		if p.Old {
			return []change{addRoutes{routing{rules: want.Rules}}}
		}
	}
	return nil
}

// announceNew announces the containers of a bridge's subnet that were not routed
// before.
func announceNew(bridge string, at netip.Prefix, paths []path, have *space) []change {
	c := announce{bridge: bridge}
	for _, p := range paths {
		_, routed := have.Routes[p.route]
		if !routed && p.Table != 0 && at.Masked().Contains(p.To.Addr()) {
			c.addresses = append(c.addresses, p.To.Addr())
		}
	}
	if len(c.addresses) == 0 {
		return nil
	}
	return []change{c}
}

// staleRoutes lists the routes and rules that lead nowhere now.
func staleRoutes(want, have *space) []change {
	gone := routing{rules: map[pick]uint32{}}
	for r, h := range have.Routes {
		if _, stays := want.Routes[r]; !stays {
			gone.paths = append(gone.paths, path{r, h})
		}
	}
	for p, table := range have.Rules {
		if _, stays := want.Rules[p]; !stays {
			gone.rules[p] = table
		}
	}
	if gone.empty() {
		return nil
	}
	gone.paths = sortPaths(gone.paths)
	return []change{delRoutes{gone}}
}

func sortPaths(paths []path) []path {
	slices.SortFunc(paths, func(a, b path) int { return cmp.Or(cmp.Compare(a.Table, b.Table), a.To.Compare(b.To)) })
	return paths
}
