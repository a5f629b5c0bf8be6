package network

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/network/connections"
	"github.com/gitswarm/gitswarm/swarm"
)

// RoutedConnections returns the number of connections from HTTP routers to the given ports of a
// local task. It recognizes a router by its source address, which is the address of a node. A
// router closes its connection to a draining replica as soon as the request completes.
func (n *Network) RoutedConnections(task swarm.TaskID, ports []uint16) (count int, err error) {
	name, err := n.names.space(task)
	if err != nil {
		return 0, fmt.Errorf("count connections: %w", err)
	}
	if count, err = connections.Count(n.kernel.path(name), ports, n.nodeAddresses()); err != nil {
		return 0, fmt.Errorf("count connections to %s: %w", task, err)
	}
	return count, nil
}

// UnansweredRequests returns the number of requests to the given ports of a local task that began at least age ago.
func (n *Network) UnansweredRequests(task swarm.TaskID, ports []uint16, age time.Duration) (count int, err error) {
	name, err := n.names.space(task)
	if err == nil {
		count, err = connections.Unanswered(n.kernel.path(name), ports, age)
	}
	if err != nil {
		return 0, fmt.Errorf("count requests to %s: %w", task, err)
	}
	return count, nil
}

// nodeAddresses returns the source addresses that containers see on connections from nodes.
func (n *Network) nodeAddresses() map[netip.Addr]bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	known := map[netip.Addr]bool{}
	for _, node := range n.last.Nodes {
		if at, err := netip.ParseAddrPort(node.DataPath); err == nil {
			known[meshAddress(at.Addr())] = true
		}
	}
	for _, network := range n.last.Networks {
		if gateway, err := netip.ParseAddr(network.Gateway); err == nil {
			known[gateway] = true
		}
	}
	return known
}
