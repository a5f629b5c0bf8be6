package network

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
	"github.com/gitswarm/gitswarm/swarm"
)

// layHairpin lets containers reach the cluster's domains and published ports when DNS points them
// at their own node. The host's filters refuse internal networks before these rules apply.
func (g underlay) layHairpin(host *space, listeners []netip.AddrPort) {
	for _, f := range host.families() {
		t := host.tableOf(f)
		var toRouter []rule
		public := g.nat && f.has(g.own.Addr())
		for _, listener := range listeners {
			addr, port := listener.Addr(), connectionTo(listener.Port())
			if !f.has(addr) || addr.IsLoopback() {
				continue
			}
			target := redirect()
			if addr.IsUnspecified() {
				t.open(port) // includes addresses that the node gets later, such as a floating IP
			} else {
				t.open(addressedTo(addr), port)
				target = destination(addr)
			}
			if public {
				toRouter = append(toRouter, g.toPublicAddress(port, target))
			}
		}
		if public { // not every NAT gateway sends a host's packets back to it (RFC 5382, section 7.2)
			c := t.Chains["prerouting"]
			c.Rules = slices.Concat(c.Rules, []rule{g.toPublicAddress(jump("published"))}, toRouter)
			t.Chains["prerouting"] = c
		}
	}
}

// allowHairpin adds the container to the sets by which the host masquerades connections to published
// ports that come from the container's own networks, or from itself.
func (s container) allowHairpin(host *space) {
	for _, f := range host.families() {
		at, t := s.entrance(f), host.tableOf(f)
		if !at.IsValid() {
			continue
		}
		t.add("itself", at.String()+" . "+at.String())
		for _, bridge := range s.bridges {
			if len(s.bridges) > 1 {
				t.add("astride", bridge+" . "+at.String())
			}
		}
	}
}

// observeHairpin records which bridge ports are in hairpin mode. With br_netfilter, a container's
// connection to its own published port is bridged back to the port that it came from.
func (k *linux) observeHairpin(links map[string]link) error {
	return namespace.Enter(k.host, func() error {
		ports, err := steady(func() ([][]byte, error) {
			request := nl.NewNetlinkRequest(unix.RTM_GETLINK, unix.NLM_F_DUMP)
			request.AddData(nl.NewIfInfomsg(unix.AF_BRIDGE))
			return request.Execute(unix.NETLINK_ROUTE, unix.RTM_NEWLINK)
		})
		if err != nil {
			return fmt.Errorf("list bridge ports: %w", err)
		}
		for _, message := range ports {
			port, err := netlink.LinkDeserialize(&unix.NlMsghdr{Type: unix.RTM_NEWLINK}, message)
			if err != nil {
				return fmt.Errorf("parse bridge port: %w", err)
			}
			if l, ours := links[port.Attrs().Name]; ours && port.Attrs().Protinfo != nil {
				l.Hairpin = port.Attrs().Protinfo.Hairpin
				links[port.Attrs().Name] = l
			}
		}
		return nil
	})
}

// toPublicAddress returns a rule for connections from containers to the node's advertised address.
func (g underlay) toPublicAddress(then ...clause) rule {
	return newRule(append([]clause{in("bridges", iifname()), addressedTo(g.own.Addr())}, then...)...)
}

func addressedTo(a netip.Addr) clause {
	return within(familyOf(a.Is6()).daddr(), netip.PrefixFrom(a, a.BitLen()))
}

// redirect sends a connection to the node's address on the link where it arrived.
func redirect() clause { return clause{text: "redirect", in: []expr.Any{&expr.Redir{}}} }

func destination(a netip.Addr) clause {
	return clause{text: "dnat to " + a.String(), in: []expr.Any{
		&expr.Immediate{Register: register, Data: a.AsSlice()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: familyOf(a.Is6()).number, RegAddrMin: register},
	}}
}

// NATAddress returns the node's advertised address if the host does not have it, as behind 1:1 NAT.
// Otherwise it returns the zero Addr.
func (c Config) NATAddress() netip.Addr {
	i := slices.IndexFunc(c.Nodes, func(n swarm.AssignedNode) bool { return n.ID == c.Node })
	if i < 0 {
		return netip.Addr{}
	}
	own, _ := netip.ParseAddrPort(c.Nodes[i].DataPath)
	probe, err := net.ListenUDP("udp", &net.UDPAddr{IP: own.Addr().AsSlice()}) // cheaper than listing every link
	if err == nil {
		_ = probe.Close()
	} else if errors.Is(err, syscall.EADDRNOTAVAIL) {
		return own.Addr()
	}
	return netip.Addr{}
}

// IsolatedAddresses returns the addresses of the node's containers that have no access to the host,
// each with the prefix length of its network, sorted by address.
func (c Config) IsolatedAddresses() (all []netip.Prefix) {
	networks := make(map[swarm.NetworkID]swarm.AssignedNetwork, len(c.Networks))
	for _, n := range c.Networks {
		networks[n.ID] = n
	}
	add := func(addr netip.Addr, subnet string) {
		if p, err := netip.ParsePrefix(subnet); err == nil && addr.IsValid() {
			all = append(all, netip.PrefixFrom(addr, p.Bits()))
		}
	}
	for _, e := range c.Endpoints {
		if e.asksHost() {
			continue
		}
		for _, a := range e.Addresses {
			n := networks[a.Network]
			addr, _ := netip.ParseAddr(a.IP) // add skips an invalid address
			add(addr, n.Subnet)
			add(n.IPv6.Address(a), n.IPv6.Subnet)
		}
	}
	slices.SortFunc(all, func(a, b netip.Prefix) int { return a.Addr().Compare(b.Addr()) })
	return all
}
