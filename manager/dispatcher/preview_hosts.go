package dispatcher

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// withoutPreviewHosts returns a route's middleware as nodes below swarm.IngressLevel know it.
func withoutPreviewHosts(steps []swarm.RouteStep) []swarm.RouteStep {
	steps = slices.Clone(steps) // shared with other sessions
	for i, step := range steps {
		if step.Auth != nil {
			steps[i].Auth = new(*step.Auth)
			steps[i].Auth.CORSHosts = nil
		}
		if step.Redirect != nil {
			steps[i].Redirect = new(*step.Redirect)
			steps[i].Redirect.Hosts = nil
		}
	}
	return steps
}
