package nodeagent

import (
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// keepPreviewRequestsLocal makes the domains of each preview with a login resolve to this node for the
// preview's containers. Only their own node can tell them from other clients, and public DNS may name another.
//
// It does nothing unless this node serves the domains as the public address does: on port 443, and with no load
// balancer that may have its own certificates.
func keepPreviewRequestsLocal(config network.Config, assignment swarm.Assignment) {
	domains := map[swarm.StackName][]string{}
	for _, s := range assignment.Services {
		if s.Preview == nil {
			continue
		}
		for _, stack := range s.Preview.Access.Stacks {
			for _, route := range s.Routes {
				domains[stack] = append(domains[stack], route.Rule.Hosts()...)
			}
		}
	}
	if len(domains) == 0 || len(assignment.Balancers) > 0 {
		return
	}
	at := slices.IndexFunc(config.Nodes, func(n swarm.AssignedNode) bool { return n.ID == config.Node })
	if at < 0 {
		return
	}
	own, _ := netip.ParseAddrPort(config.Nodes[at].DataPath) // an invalid address matches no listener
	serves := func(l netip.AddrPort) bool {
		return l.Port() == 443 && own.Addr().Is4() && (l.Addr() == own.Addr() || l.Addr() == netip.IPv4Unspecified())
	}
	if !slices.ContainsFunc(config.Router, serves) {
		return
	}
	for i, container := range config.Endpoints {
		if names := domains[container.Service.Stack()]; len(names) > 0 {
			config.Endpoints[i].LocalDomains, config.Endpoints[i].LocalAddress = names, own.Addr()
		}
	}
}
