package placement

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// unsupportedRouteOptions reports routes with options that some nodes would ignore.
func unsupportedRouteOptions(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if !slices.ContainsFunc(service.Routes, swarm.Route.NeedsIngressLevel) {
			continue
		}
		if older := nodesBelow(view, swarm.IngressLevel); older != "" {
			found = append(found, fmt.Sprintf("route to %s/%s with its limits, server_name, error_page or maintenance: %s",
				stackView.Record.Name, service.Name, older))
		}
	}
	return found
}
