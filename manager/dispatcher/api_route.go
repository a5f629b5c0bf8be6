package dispatcher

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// apiRoutes returns the route from the API's domain, if it has one, to the managers that are up.
func apiRoutes(view cluster) []swarm.APIRoute {
	cluster, _ := view.Cluster()
	if cluster.Settings.API.Domain == "" {
		return nil
	}
	route := swarm.APIRoute{Domain: cluster.Settings.API.Domain, Roots: cluster.Authority.Trust}
	var down []string
	for _, node := range view.Nodes() {
		switch {
		case node.Role != swarm.RoleManager || node.Description.Address == "":
		case node.State == swarm.NodeDown:
			down = append(down, node.Description.Address)
		default:
			route.Managers = append(route.Managers, node.Description.Address)
		}
	}
	if route.Managers == nil { // a manager that cannot run containers is down, but serves the API
		route.Managers = down
	}
	slices.Sort(route.Managers)
	return []swarm.APIRoute{route}
}

// apiManagersChanged reports whether a change to the given nodes alters the API's upstreams.
func (h *ingressConfig) apiManagersChanged(view cluster, nodes []swarm.NodeID) bool {
	if h == nil || len(h.apiRoutes) == 0 {
		return false
	}
	return slices.ContainsFunc(nodes, func(id swarm.NodeID) bool {
		node, known := view.Node(id)
		serves := node.Role == swarm.RoleManager && node.State != swarm.NodeDown
		return !known || serves != slices.Contains(h.apiRoutes[0].Managers, node.Description.Address)
	})
}
