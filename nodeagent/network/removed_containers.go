package network

import (
	"context"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Conntrack keeps the NAT mapping of a closed connection for 10 seconds or more. A client that
// reconnects from the same source port in that time is sent to the same replica, and hangs if the
// replica is gone. Conntrack entries are therefore deleted along with their container.

// flushRemoved deletes the conntrack entries of containers that were in the previous configuration
// but are not in the current one. It deletes them in the host namespace and in every container that
// shared a network with a removed container.
func (n *Network) flushRemoved(ctx context.Context, before Config) {
	removed := removedSince(before, n.last)
	if len(removed) == 0 {
		return
	}
	if n.ended == nil {
		n.ended = map[netip.Addr]swarm.NetworkID{}
	}
	for _, e := range removed {
		n.ended[e.ip] = e.network
	}
	spaces := n.clientsOf(removed)
	spaces[""] = addressesOn(removed, func(swarm.NetworkID) bool { return true })
	err := each(ctx, sorted(spaces), func(name string) error { return n.kernel.apply(name, []change{deleteConntrack{spaces[name]}}) })
	if err != nil && ctx.Err() == nil {
		n.log.Warn("failed to delete conntrack entries of removed containers; they expire within seconds", "err", err)
	}
}

// abortConnectsToRemoved aborts pending connection attempts to containers that were removed since
// the last call. If a replica dies just after a socket picked it, the socket would otherwise
// retransmit its SYN for two minutes.
//
// Set does not wait for this step, because it is slow: to list the sockets of one namespace, the
// kernel walks the sockets of all namespaces.
func (n *Network) abortConnectsToRemoved(ctx context.Context) error {
	if len(n.ended) == 0 {
		return nil
	}
	spaces := n.clientsOf(onlyIn(n.ended, containerAddrs(n.last)))
	n.ended = nil
	return each(ctx, sorted(spaces), func(name string) error { return n.kernel.apply(name, []change{abortConnects{spaces[name]}}) })
}

// clientsOf maps each container's namespace to the removed addresses that were on one of its
// networks.
func (n *Network) clientsOf(removed []removedAddr) map[string][]netip.Addr {
	spaces := map[string][]netip.Addr{}
	for _, s := range n.want.containers {
		addrs := addressesOn(removed, func(id swarm.NetworkID) bool {
			return slices.ContainsFunc(s.endpoint.Addresses, func(a swarm.Address) bool { return a.Network == id })
		})
		if len(addrs) > 0 && n.kernel.space(s.name) != nil {
			spaces[s.name] = addrs
		}
	}
	return spaces
}

// removedAddr is the address of a removed container. The network field is empty if the container's
// network does not exist on this node. The node then knew the container only as a backend of a
// published port.
type removedAddr struct {
	ip      netip.Addr
	network swarm.NetworkID
}

// addressesOn returns the addresses whose network satisfies match.
func addressesOn(all []removedAddr, match func(swarm.NetworkID) bool) []netip.Addr {
	var addrs []netip.Addr
	for _, e := range all {
		if match(e.network) {
			addrs = append(addrs, e.ip)
		}
	}
	return addrs
}

// removedSince compares two configurations and returns the container addresses that were removed.
func removedSince(before, now Config) []removedAddr {
	return onlyIn(containerAddrs(before), containerAddrs(now))
}

// onlyIn returns the sorted addresses that are in the first map but not in the second.
func onlyIn(had, have map[netip.Addr]swarm.NetworkID) []removedAddr {
	var removed []removedAddr
	for ip, network := range had {
		if _, still := have[ip]; !still {
			removed = append(removed, removedAddr{ip, network})
		}
	}
	slices.SortFunc(removed, func(a, b removedAddr) int { return a.ip.Compare(b.ip) })
	return removed
}

func containerAddrs(cfg Config) map[netip.Addr]swarm.NetworkID {
	networks := map[swarm.NetworkID]swarm.AssignedNetwork{}
	for _, network := range cfg.Networks {
		networks[network.ID] = network
	}
	at := map[netip.Addr]swarm.NetworkID{}
	add := func(text string, network swarm.NetworkID) {
		if text == "" {
			return
		}
		ip, err := netip.ParseAddr(text)
		if _, known := at[ip]; err == nil && (!known || network != "") {
			at[ip] = network
		}
	}
	on := func(addresses []swarm.Address) {
		for _, a := range addresses {
			add(a.IP, a.Network)
			if six := networks[a.Network].IPv6; six.Enabled {
				add(six.Address(a).String(), a.Network)
			}
		}
	}
	for _, e := range cfg.Endpoints {
		on(e.Addresses)
	}
	for _, neighbor := range cfg.Neighbors {
		on(neighbor.Addresses)
	}
	for _, s := range cfg.Services {
		for _, b := range slices.Concat(s.Backends, s.Others) {
			on(b.Addresses)
			add(b.Entrance, "")
			add(b.Entrance6, "")
		}
	}
	return at
}

// deleteConntrack is a change that deletes the conntrack entries of TCP connections whose reply
// source is one of the addresses.
type deleteConntrack struct{ of []netip.Addr }

func (c deleteConntrack) String() string {
	lines := make([]string, len(c.of))
	for i, ip := range c.of {
		lines[i] = "conntrack -D -p tcp --reply-src " + ip.String()
	}
	return strings.Join(lines, "\n")
}

func (deleteConntrack) on(kernelState, string) {}

// abortConnects is a change that destroys TCP sockets in state SYN-SENT to any of the addresses.
type abortConnects struct{ to []netip.Addr }

func (c abortConnects) String() string {
	lines := make([]string, len(c.to))
	for i, ip := range c.to {
		lines[i] = "ss -K state syn-sent dst " + ip.String()
	}
	return strings.Join(lines, "\n")
}

func (abortConnects) on(kernelState, string) {}
