package router

import (
	"net/http"
	"net/url"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// explain reports how a GET request for rawURL would be routed. It does not contact replicas or
// forward auth services.
func (s *Server) explain(rawURL string) *swarm.FoundRoute {
	found := new(swarm.FoundRoute)
	u, err := url.Parse(rawURL)
	if err != nil {
		return found
	}
	lookup := func(secure bool) *exchange {
		x := &exchange{Head: http1.Head{Method: http.MethodGet, Target: u.RequestURI(), Host: u.Host}, secure: secure, serverName: normalizeHost(u.Host)}
		s.matchRoute(x)
		return x
	}
	secure := u.Scheme == "https"
	x := lookup(secure)
	if cert := s.current.Load().certs.lookup(x.hostName); secure && cert != nil && cert.Leaf != nil {
		found.Expires = cert.Leaf.NotAfter
	}
	if x.route == nil {
		if other := lookup(!secure); other.route != nil {
			found.Scheme = other.scheme()
		}
		return found
	}
	found.Service, found.Route, found.Closed = x.route.Service, x.route.Name, x.route.closedReason
	if found.Closed == "" && x.hasAmbiguousPath(s.current.Load().index) {
		found.Closed = ambiguousPathReason
	}
	if found.Closed != "" {
		return found
	}
	for _, mw := range x.route.middlewares {
		if redir, ok := mw.(redirect); ok {
			if resp := redir.onRequest(x); resp != nil {
				found.To = resp.Fields.Get("Location")
				return found
			}
		}
	}
	found.Maintenance = x.inMaintenance()
	if x.route.pool == nil {
		found.Closed = "it has no target port"
		return found
	}
	for _, r := range x.route.pool.current.Load().all {
		found.Replicas = append(found.Replicas, swarm.FoundReplica{Task: r.task, Trouble: x.route.unavailableReason(r)})
	}
	return found
}

// unavailableReason returns why rep is not receiving requests, or "" if it is available.
func (r *route) unavailableReason(rep *replica) string {
	switch {
	case rep.ejectedUntil.Load() > time.Now().UnixNano():
		return "is not accepting connections"
	case !r.health.isHealthy(rep):
		return "is failing its health check at " + r.health.Path
	}
	return ""
}
