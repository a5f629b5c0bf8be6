package nodeagent

import "github.com/gitswarm/gitswarm/nodeagent/router"

// SetAPIPort lets containers connect to the TCP port on which this node's manager serves the remote
// API. Zero means none.
func (a *Agent) SetAPIPort(port uint16) {
	if a.apiPort.Swap(uint32(port)) == uint32(port) {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.heard { // otherwise the first assignment updates the network
		a.passes.ask()
	}
}

// addAPIRoute adds the domain of the cluster's API, if it has one, to the routing table.
func (a *Agent) addAPIRoute(table *router.Table) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, route := range a.held.Assignment.APIRoutes {
		table.AddAPI(route)
	}
}
