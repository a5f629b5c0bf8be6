package router

import (
	"net/netip"
	"slices"
	"strings"
)

// The node's containers connect from private addresses. A range such as 10.0.0.0/8 in an allowlist
// or among the trusted proxies is meant for a VPN or a load balancer, and must not also admit every
// container, including those of previews.

// containerSubnet returns the subnet of the local container that has addr. For other clients it
// returns the zero Prefix.
func (s *Settings) containerSubnet(addr netip.Addr) netip.Prefix {
	i, found := slices.BinarySearchFunc(s.Containers, addr, func(p netip.Prefix, addr netip.Addr) int {
		return p.Addr().Compare(addr)
	})
	if !found {
		return netip.Prefix{}
	}
	return s.Containers[i].Masked()
}

// admits reports whether a client on connection c is in one of the ranges. For a local container,
// only ranges inside its own subnet count, and those that include every address or the address that
// a NAT gateway would have given the connection. The connection is nil when a route is only being
// explained.
func (p prefixes) admits(c *clientConn, client netip.Addr) bool {
	if c == nil || !c.containerSubnet.Contains(client) {
		return p.contains(client)
	}
	return p.contains(c.frontend.server.current.Load().NATAddress) || slices.ContainsFunc(p, func(cidr netip.Prefix) bool {
		return cidr.Contains(client) && (cidr.Bits() == 0 || cidr.Bits() >= c.containerSubnet.Bits())
	})
}

// Listeners returns the sorted addresses that the router listens on, including those that it kept
// across a restart of the daemon.
func (c *Client) Listeners() (all []netip.AddrPort) {
	for _, name := range c.keeper.Names() {
		_, address, _ := strings.Cut(name, " ")
		if addr, err := netip.ParseAddrPort(address); err == nil {
			all = append(all, addr)
		}
	}
	slices.SortFunc(all, netip.AddrPort.Compare)
	return all
}
