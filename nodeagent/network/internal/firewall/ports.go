package firewall

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// Connection returns the first packet of any other host's connection to a port of this one.
func Connection(prefix string, port swarm.Port, ipv6 bool) Packet {
	return Packet{IPv6: ipv6, Protocol: nft.Protocols[string(cmp.Or(port.Protocol, swarm.TCP))], Port: port.Published, Prefix: prefix}
}

// FromInternet narrows p to a client that no rule names (RFC 5737, RFC 3849).
func (p Packet) FromInternet() Packet {
	p.Source = netip.MustParseAddr("198.51.100.1")
	if p.IPv6 {
		p.Source = netip.MustParseAddr("2001:db8::1")
	}
	routes, err := netlink.RouteGet(p.Source.AsSlice()) // sends nothing
	if err != nil || len(routes) == 0 {
		return p
	}
	if link, err := netlink.LinkByIndex(routes[0].LinkIndex); err == nil {
		p.In = link.Attrs().Name
	}
	return p
}

// FiltersPorts reports whether the host has a firewall that decides about published ports. Docker's
// FORWARD policy alone is none.
func (s Ruleset) FiltersPorts() bool {
	return slices.ContainsFunc(s, func(c Chain) bool {
		if c.Hook == Input {
			return c.Evaluate(Packet{}).Denies || c.Evaluate(Packet{IPv6: true}).Denies
		}
		return c.Hook == Forward && c.Managed() && c.Closed() && !c.DockerPolicy()
	})
}

func redirected(prefix string, port swarm.Port) Packet {
	p := Connection(prefix, port, false)
	p.Port, p.Out, p.DNAT = port.Target, prefix+"b0", true
	return p
}

// Forwards reports whether the forward chains may pass a connection to a published port that is
// redirected on arrival, without a visit to the input chains.
func (s Ruleset) Forwards(prefix string, port swarm.Port) bool {
	p := redirected(prefix, port)
	return !slices.ContainsFunc(s.At(Forward, false), func(c Chain) bool {
		c.policyDrop = c.policyDrop && !c.DockerPolicy() // see wanted
		return !c.Evaluate(p).Accepted()
	})
}

// OpensToAll reports whether the administrator has opened a port to everyone, by a rule that names it.
func (s Ruleset) OpensToAll(prefix string, port swarm.Port) bool {
	internet, input := Connection(prefix, port, false).FromInternet(), s.At(Input, false)
	return slices.ContainsFunc(input, func(c Chain) bool { return c.NamesPort(internet) }) &&
		!slices.ContainsFunc(input, func(c Chain) bool { return !c.Evaluate(internet).Accepted() })
}

// ReliesOnForward reports whether clients reach a published port through the forward chains, and the
// input chains may admit a different set of clients.
func (s Ruleset) ReliesOnForward(prefix string, port swarm.Port) bool {
	if !s.Forwards(prefix, port) || s.OpensToAll(prefix, port) {
		return false
	}
	return slices.ContainsFunc(s.At(Input, false), func(c Chain) bool { return c.Evaluate(Connection(prefix, port, false)).Denies }) ||
		slices.ContainsFunc(s.At(Forward, false), func(c Chain) bool {
			c.policyDrop = c.policyDrop && !c.DockerPolicy()
			return c.Evaluate(redirected(prefix, port)).Denies
		})
}
