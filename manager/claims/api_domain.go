package claims

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// UsesDomain reports whether any of routes names domain. Wildcards do not count: they give way to
// the owner of a name.
func UsesDomain(routes []swarm.Route, domain string) bool {
	return domain != "" && (hasHost(routes, domain) || hasHost(routes, domain+"."))
}

// APIDomain rejects routes for the domain of the cluster's API. No grant allows them, because such a
// route could read the users' tokens.
func APIDomain(stack *swarm.Stack, settings swarm.ClusterSettings, position func(service, key string) (file string, line int)) (refused []swarm.Finding) {
	for _, service := range stack.Services {
		if !UsesDomain(settings.Routes(service.Routes), settings.API.Domain) {
			continue
		}
		file, line := position(service.Name, "x-gitswarm")
		refused = append(refused, swarm.Finding{
			Rule: "api-domain", Class: swarm.Refused, Service: service.Name, File: file, Line: line,
			Text: fmt.Sprintf("service %s cannot use %s: the cluster serves its API and web UI there; use another domain", service.Name, settings.API.Domain),
		})
	}
	return refused
}
