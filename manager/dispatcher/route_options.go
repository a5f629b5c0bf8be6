package dispatcher

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// withoutRouteOptions returns an assignment without the route options of swarm.IngressLevel, for an
// older node that joined after they were deployed. Routes in maintenance mode are closed instead.
func withoutRouteOptions(part swarm.Assignment) swarm.Assignment {
	part.Services = slices.Clone(part.Services) // shared with other sessions
	for i := range part.Services {
		routes := slices.Clone(part.Services[i].Routes)
		for j := range routes {
			r := &routes[j]
			if r.Maintenance.Enabled {
				r.Closed = cmp.Or(r.Closed, "it is in maintenance mode")
			}
			r.IdleTimeout, r.MinUploadRate, r.ConnectTimeout, r.QueueTimeout, r.ServerName = 0, 0, 0, 0, ""
			r.ErrorPage, r.Maintenance = swarm.ErrorPage{}, swarm.Maintenance{}
			r.Steps = withoutPreviewHosts(r.Steps)
		}
		part.Services[i].Routes = routes
	}
	return part
}
