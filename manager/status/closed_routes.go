package status

import (
	"cmp"
	"fmt"
	"net/url"
	"slices"

	"github.com/gitswarm/gitswarm/internal/closedroute"
	"github.com/gitswarm/gitswarm/swarm"
)

// closedRouteProblems reports routes that reject all requests because part of their configuration
// is invalid or unsupported. Routes of the same service with the same reason share one line.
func (s Snapshot) closedRouteProblems() []Problem {
	var found []Problem
	for _, endpoint := range s.Endpoints {
		names := map[string][]string{} // by reason
		var reasons []string
		for _, route := range endpoint.Routes {
			reason := s.ClosedReason(endpoint.Service, route)
			if reason == "" {
				continue
			}
			if names[reason] == nil {
				reasons = append(reasons, reason)
			}
			names[reason] = append(names[reason], route.Name)
		}
		for _, reason := range reasons {
			found = append(found, closedRoutes(endpoint.Service, names[reason], reason))
		}
	}
	return found
}

func closedRoutes(service swarm.ServiceID, names []string, reason string) Problem {
	subject := "route " + names[0] + " of " + service.Name() + " is closed"
	if len(names) > 1 {
		subject = fmt.Sprintf("routes %s of %s are closed", FirstFew(names), service.Name())
	}
	return Problem{Code: codeRouteClosed, Service: service, Subject: string(service.Stack()), Text: subject + ": " + reason, Action: listRoutes}
}

// ClosedReason explains why a route rejects all requests, or returns "". Apart from its own configuration, the
// reason may be a forward auth service in another stack, which the proxy can reach only on a port that one of
// that service's own routes uses. It reads only s.Endpoints.
func (s Snapshot) ClosedReason(owner swarm.ServiceID, route swarm.Route) string {
	if route.Closed != "" {
		return closedroute.Explain(route.Closed)
	}
	for _, step := range route.Steps {
		if step.Ask == nil {
			continue
		}
		authURL, err := url.Parse(step.Ask.URL)
		if err != nil {
			continue
		}
		port := cmp.Or(authURL.Port(), map[string]string{"http": "80", "https": "443"}[authURL.Scheme])
		authService, routed := swarm.ServiceID(""), false
		for _, other := range s.Endpoints {
			names := []string{other.Service.Name(), string(other.Service.Stack()) + "_" + other.Service.Name()}
			if other.Service.Stack() == owner.Stack() && other.Service.Name() == authURL.Hostname() {
				return "" // ports within the same stack are always reachable
			}
			if slices.Contains(names, authURL.Hostname()) {
				authService = other.Service
				routed = routed || slices.ContainsFunc(other.Routes, func(r swarm.Route) bool { return fmt.Sprint(r.Port) == port })
			}
		}
		if authService != "" && !routed {
			return fmt.Sprintf("forward auth service %s is unreachable because no route targets port %s of %s. Add a route to that service", step.Ask.URL, port, authService)
		}
	}
	return ""
}
