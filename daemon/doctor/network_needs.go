package doctor

import (
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// networkNeeds is what a node's firewall has to allow at present.
type networkNeeds struct {
	forwarding bool   // the node has containers
	dataPort   uint16 // 0 if the node is alone
	ports      []swarm.Port
}

// needsOf adds the ports between nodes to those that a node serves. The managerPort is 0 on a worker.
func needsOf(config network.Config, served []swarm.Port, managerPort uint16) networkNeeds {
	needs := networkNeeds{forwarding: len(config.Endpoints) > 0, ports: slices.Clone(served)}
	own := slices.IndexFunc(config.Nodes, func(n swarm.AssignedNode) bool { return n.ID == config.Node })
	if own < 0 || len(config.Nodes) == 1 {
		return needs
	}
	node := config.Nodes[own]
	dataPath, _ := netip.ParseAddrPort(node.DataPath) // without one, the port is 0
	needs.dataPort = dataPath.Port()
	if managerPort != 0 {
		needs.ports = append(needs.ports, swarm.Port{Published: managerPort, Protocol: swarm.TCP})
	}
	if node.Conduit != 0 && slices.ContainsFunc(config.Networks, func(n swarm.AssignedNetwork) bool { return n.Encrypted }) {
		needs.ports = append(needs.ports,
			swarm.Port{Published: node.Conduit, Protocol: swarm.UDP}, swarm.Port{Published: node.Conduit + 1, Protocol: swarm.UDP})
	}
	return needs
}

func (n networkNeeds) any() bool { return n.forwarding || n.dataPort != 0 || len(n.ports) > 0 }

// includes reports whether the node needs what a finding says is blocked.
func (n networkNeeds) includes(f swarm.HostFinding) bool {
	if f.Effect == swarm.HostForwardingBlocked {
		return n.forwarding
	}
	return f.Port.SameAs(swarm.Port{Published: n.dataPort, Protocol: swarm.UDP}) || slices.ContainsFunc(n.ports, f.Port.SameAs)
}
