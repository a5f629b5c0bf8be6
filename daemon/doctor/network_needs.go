package doctor

import (
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// networkNeeds is what a node's firewall has to allow at present. The tunnels' ports are left out, because
// nodes probe those paths.
type networkNeeds struct {
	forwarding bool // the node has containers
	ports      []swarm.Port
}

// needsOf adds the manager's port, which is 0 on a worker, to those that a node serves.
func needsOf(config network.Config, served []swarm.Port, managerPort uint16) networkNeeds {
	needs := networkNeeds{forwarding: len(config.Endpoints) > 0, ports: slices.Clone(served)}
	if managerPort != 0 && len(config.Nodes) > 1 {
		needs.ports = append(needs.ports, swarm.Port{Published: managerPort, Protocol: swarm.TCP})
	}
	return needs
}

// includes reports whether the node needs what a finding says is blocked.
func (n networkNeeds) includes(f swarm.HostFinding) bool {
	if f.Effect == swarm.HostForwardingBlocked {
		return n.forwarding
	}
	return slices.ContainsFunc(n.ports, f.Port.SameAs)
}
