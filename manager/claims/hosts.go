// Package claims resolves conflicts between stacks over host names, published ports, and the names
// of networks and volumes. It also reports which Traefik behavior would be lost if the cluster took
// over routing from Traefik labels. The package is stateless: callers pass in what the other stacks
// already use.
package claims

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// HostName is the grant rule that allows a stack to share host names with other stacks.
const HostName = "host-name"

// Hosts checks a service's routes for conflicts with other stacks, and returns the routes with the
// grants applied. A host name belongs to the stack that used it first, unless a grant allows
// sharing it. A service always keeps the host names of its previous routes.
//
// The others argument lists the endpoints of all services. The hides function reports whether a
// route shadows a narrower route.
func Hosts(id swarm.ServiceID, routes, previous []swarm.Route, others []swarm.Endpoint, grants []swarm.Grant, hides func(route, narrower swarm.Route) bool) ([]swarm.Route, error) {
	holderOf := func(host string) swarm.ServiceID {
		if hasHost(previous, host) || granted(grants, id, host) {
			return ""
		}
		for _, e := range others {
			if e.Service.Stack() != id.Stack() && hasHost(e.Routes, host) && !granted(grants, e.Service, host) {
				return e.Service
			}
		}
		return ""
	}
	routes = slices.Clone(routes)
	for i := range routes {
		route := &routes[i]
		route.Shared = route.Rule.AnyHost() && granted(grants, id, "")
		for _, host := range route.Rule.Hosts() {
			if holder := holderOf(host); holder != "" {
				return routes, fmt.Errorf("route %s: host %s belongs to %s; use a different host name, or allow sharing it with `%s`",
					route.Name, host, holder, sharingCommand(id, routes, holderOf))
			}
		}
		if slices.ContainsFunc(previous, func(r swarm.Route) bool { return r.Labels == route.Labels && reflect.DeepEqual(r.Rule, route.Rule) }) {
			continue
		}
		if other, theirs := findShadowed(id, *route, others, hides); other != "" {
			return routes, fmt.Errorf("route %s: conflicts with route %s of %s: x-gitswarm.http takes precedence over labels for the same host, so the narrower route would get no requests; define both with x-gitswarm.http",
				route.Name, theirs, other)
		}
	}
	return routes, nil
}

// sharingCommand returns one command that grants a service all of its host names that other stacks hold.
func sharingCommand(id swarm.ServiceID, routes []swarm.Route, holderOf func(host string) swarm.ServiceID) string {
	var grants []string
	seen := map[string]bool{}
	for _, route := range routes {
		for _, host := range route.Rule.Hosts() {
			if !seen[host] && holderOf(host) != "" {
				grants = append(grants, swarm.Grant{Stack: id.Stack(), Service: id.Name(), Rule: HostName, Value: host}.Arguments())
			}
			seen[host] = true
		}
	}
	return strings.Join([]string{"gitswarm policy grant", strings.Join(grants, " + ")}, " ")
}

// findShadowed looks for a route of another stack that shadows the given route or is shadowed by
// it. This matters when a grant lets two stacks share a host name. A path that one stack restricts
// must not become public through the other stack's route.
func findShadowed(id swarm.ServiceID, route swarm.Route, others []swarm.Endpoint, hides func(route, narrower swarm.Route) bool) (service swarm.ServiceID, name string) {
	for _, other := range others {
		if other.Service.Stack() == id.Stack() {
			continue
		}
		for _, theirs := range other.Routes {
			shared := slices.ContainsFunc(route.Rule.Hosts(), func(host string) bool { return hasHost([]swarm.Route{theirs}, host) })
			if shared && (hides(route, theirs) || hides(theirs, route)) {
				return other.Service, theirs.Name
			}
		}
	}
	return "", ""
}

// hasHost reports whether any of routes matches host by name, ignoring case.
func hasHost(routes []swarm.Route, host string) bool {
	return slices.ContainsFunc(routes, func(r swarm.Route) bool {
		return slices.ContainsFunc(r.Rule.Hosts(), func(name string) bool { return strings.EqualFold(name, host) })
	})
}

// granted reports whether a service may share host with other stacks. An empty host matches only a
// grant for all hosts.
func granted(grants []swarm.Grant, id swarm.ServiceID, host string) bool {
	return slices.ContainsFunc(grants, func(g swarm.Grant) bool {
		return g.Rule == HostName && g.Stack == id.Stack() && (g.Service == "" || g.Service == id.Name()) &&
			(g.Value == "" || strings.EqualFold(g.Value, host))
	})
}
