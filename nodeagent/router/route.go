package router

import (
	"cmp"
	"reflect"

	"github.com/gitswarm/gitswarm/internal/closedroute"
	"github.com/gitswarm/gitswarm/swarm"
)

// route is the compiled form of an Entry.
type route struct {
	Entry
	swarm.Route
	hosts        hostSet
	matches      matcher
	middlewares  []middleware
	login        *previewLogin // one of middlewares; nil outside of previews
	closedReason string        // if set, all requests are rejected with 503
	protocol     swarm.RouteScheme

	maintenanceAllowed prefixes

	pool      *pool   // nil if middleware handles every request, as in a redirect
	authPools []*pool // pools used by forward auth middleware
	sticky    *stickyCookie
	health    *healthCheck // nil if the route has no health check
	metrics   *routeMetrics
}

// newRoute compiles an entry of the routing table. If a rule or middleware is invalid, the route
// fails closed.
func (s *Server) newRoute(e Entry) *route {
	r := &route{Entry: e, Route: e.Route, closedReason: closedroute.Explain(e.Route.Closed), protocol: cmp.Or(e.Route.Scheme, swarm.SchemeHTTP)}
	r.hosts = ruleHosts(e.Route.Rule)
	matchRule, err := compileRule(e.Route.Rule)
	if err != nil { // the rule is unusable, so reject all requests for its hosts
		r.closedReason, matchRule = err.Error(), matchNone
		if r.hosts.restricted {
			matchRule = func(*exchange) bool { return true }
		}
	}
	r.matches = func(x *exchange) bool { return (x.secure && r.TLS || !x.secure && r.Plain) && matchRule(x) }
	for _, cfg := range e.Route.Steps {
		mw, err := s.newMiddleware(r, cfg)
		if err != nil {
			r.closedReason = err.Error()
		}
		r.middlewares = append(r.middlewares, mw)
	}
	if r.maintenanceAllowed, err = parsePrefixes(r.Maintenance.Allow); err != nil {
		r.closedReason = err.Error()
	}
	if e.Route.Port != 0 {
		key := targetKey{Service: e.Service, Port: e.Route.Port}
		if e.Apart {
			key.Route = e.Route.Name
		}
		r.pool = s.poolFor(key)
	}
	r.sticky = newStickyCookie(r.Sticky, e.Service)
	r.health = startHealthCheck(r)
	r.metrics = s.metrics.forRoute(e.key())
	return r
}

// newRoutes compiles the routes of t. It reuses previous routes that are unchanged, which preserves
// their rate limits and password caches. It also returns the previous routes that were not reused.
func (s *Server) newRoutes(t *Table, prev []*route) (routes, removed []*route) {
	existing := map[routeKey]*route{}
	for _, r := range prev {
		existing[r.key()] = r
	}
	for _, e := range t.Routes {
		r := existing[e.key()]
		if r == nil || !reflect.DeepEqual(r.Entry, e) {
			r = s.newRoute(e)
		} else {
			delete(existing, e.key())
		}
		routes = append(routes, r)
	}
	for _, r := range existing {
		removed = append(removed, r)
	}
	return routes, removed
}
