package placement

import (
	"fmt"

	"github.com/gitswarm/gitswarm/manager/claims"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// heldByPreview returns an error if a preview has a host name that a service of production adds to its
// previous routes. No grant applies, because it would send production's requests to a pull request.
func heldByPreview(view *store.View, stack swarm.StackName, routes, previous []swarm.Route) error {
	if record, _ := view.Stack(stack); record.Preview != nil {
		return nil
	}
	for _, holder := range view.Previews() {
		for _, endpoint := range view.EndpointsOf(holder.Name) {
			for _, route := range endpoint.Routes {
				for _, host := range route.Rule.Hosts() {
					if claims.UsesDomain(routes, host) && !claims.UsesDomain(previous, host) {
						return fmt.Errorf("host %s belongs to preview %s, which is removed to free it", host, holder.Preview.Name)
					}
				}
			}
		}
	}
	return nil
}
