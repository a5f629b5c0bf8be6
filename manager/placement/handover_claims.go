package placement

import (
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes/overlap"
	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/swarm"
)

// A claim is one way in which clients reach a service: one host of a route, a published port, or an alias.
type claim struct {
	service swarm.ServiceID
	route   *swarm.Route
	host    string // of route; empty if that matches any host
	port    swarm.Port
	alias   swarm.Alias
}

func (c claim) isAlias() bool { return c.alias.Name != "" }

func (c claim) String() string {
	switch {
	case c.host != "":
		return c.host
	case c.route != nil:
		return "route " + c.route.Name
	case c.isAlias():
		return "alias " + c.alias.Name
	}
	return "port " + numbered(c.port)
}

func claimsOf(id swarm.ServiceID, routes []swarm.Route, ports []swarm.Port) (all []claim) {
	for i := range routes {
		switch route := &routes[i]; {
		case !route.Plain && !route.TLS:
		case route.Rule.AnyHost():
			all = append(all, claim{service: id, route: route})
		default:
			for _, host := range route.Rule.Hosts() {
				all = append(all, claim{service: id, route: route, host: host})
			}
		}
	}
	for _, port := range ports {
		all = append(all, claim{service: id, port: port})
	}
	return all
}

// narrowed returns the claim's route for its host alone.
func (c claim) narrowed() swarm.Route {
	route := *c.route
	if c.host != "" {
		route.Rule = withHosts(route.Rule, func(host string) bool { return host == c.host })
	}
	return route
}

// withHosts returns a rule with only those of its hosts that keep accepts. The zero rule matches nothing.
func withHosts(rule swarm.RouteRule, keep func(string) bool) swarm.RouteRule {
	switch rule.Match {
	case swarm.MatchHost:
		rule.Values = slices.DeleteFunc(slices.Clone(rule.Values), func(host string) bool { return !keep(host) })
		if len(rule.Values) == 0 {
			return swarm.RouteRule{}
		}
	case swarm.MatchAll, swarm.MatchAny:
		var parts []swarm.RouteRule
		for _, part := range rule.Rules {
			if part = withHosts(part, keep); part.Match != "" {
				parts = append(parts, part)
			}
		}
		if len(parts) == 0 || rule.Match == swarm.MatchAll && len(parts) < len(rule.Rules) {
			return swarm.RouteRule{}
		}
		if rule.Rules = parts; len(parts) == 1 {
			return parts[0]
		}
	default:
	}
	return rule
}

// same reports whether two claims select the same traffic for the same service.
func (c claim) same(other claim) bool {
	switch {
	case c.service != other.service, c.host != other.host, c.alias != other.alias:
		return false
	case c.route != nil && other.route != nil:
		return reflect.DeepEqual(c.narrowed().Rule, other.narrowed().Rule)
	case c.port.Published == 0, other.port.Published == 0:
		number := max(c.port.Published, other.port.Published)
		dynamic := number == 0 || allocator.FirstPort <= number && number <= allocator.LastPort
		return dynamic && c.port.Target == other.port.Target
	}
	return c.port.Excludes(other.port)
}

// overlaps reports whether some traffic matches both claims.
func (c claim) overlaps(other claim) bool {
	if c.route == nil || other.route == nil {
		return c.port.Excludes(other.port) || c.isAlias() && c.alias == other.alias
	}
	covers := func(wildcard, host string) bool {
		return strings.HasPrefix(wildcard, "*.") && strings.HasSuffix(host, wildcard[1:])
	}
	if c.host != other.host && !covers(c.host, other.host) && !covers(other.host, c.host) {
		return false
	}
	return overlap.Patterns{}.Of(c.narrowed(), other.narrowed()) != overlap.None
}

// except returns the claims for which others has no equivalent.
func except(all, others []claim) (rest []claim) {
	for _, c := range all {
		if !slices.ContainsFunc(others, c.same) {
			rest = append(rest, c)
		}
	}
	return rest
}

// handoverRoute begins the names of the routes that exist only for a handover.
const handoverRoute = "handover:"

// portRoute returns a route that matches nothing, but keeps the path from the proxies to a route's port open.
// A receiver needs it before the first request arrives, and a giver until the last response is sent.
func portRoute(of swarm.Route) swarm.Route {
	return swarm.Route{Name: fmt.Sprint(handoverRoute, of.Port), Port: of.Port}
}

func isPortRoute(r swarm.Route) bool {
	return r.Rule.Match == "" && strings.HasPrefix(r.Name, handoverRoute)
}

func withPortRoute(routes []swarm.Route, of swarm.Route) []swarm.Route {
	if of.Port == 0 || slices.ContainsFunc(routes, func(r swarm.Route) bool { return r.Port == of.Port }) {
		return routes
	}
	return append(slices.Clip(routes), portRoute(of))
}

// removeFrom returns an endpoint of the claim's service without the claim.
func (c claim) removeFrom(e swarm.Endpoint) swarm.Endpoint {
	switch {
	case c.isAlias():
		if !slices.Contains(e.Withheld, c.alias) {
			e.Withheld = append(slices.Clip(e.Withheld), c.alias)
		}
	case c.route == nil:
		e.Ports = slices.DeleteFunc(slices.Clone(e.Ports), c.port.Excludes)
	default:
		var routes []swarm.Route
		for _, route := range e.Routes {
			if route.Name == c.route.Name {
				route.Rule = withHosts(route.Rule, func(host string) bool { return host != c.host })
				if c.host == "" || route.Rule.Match == "" {
					continue
				}
			}
			routes = append(routes, route)
		}
		e.Routes = withPortRoute(routes, *c.route)
	}
	return e
}

// addTo returns an endpoint of the claim's service with the claim. An alias comes with the tasks instead.
func (c claim) addTo(e swarm.Endpoint) swarm.Endpoint {
	switch {
	case c.route != nil:
		route := c.narrowed()
		if !strings.HasPrefix(route.Name, handoverRoute) { // the new revision may use the name for another route
			route.Name = handoverRoute + route.Name + ":" + c.host
		}
		e.Routes = append(slices.Clip(e.Routes), route)
	case !c.isAlias():
		e.Ports = append(slices.Clip(e.Ports), c.port)
	}
	return e
}
