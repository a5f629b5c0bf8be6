package router

import (
	"math"

	"github.com/gitswarm/gitswarm/swarm"
)

// AddAPI adds the route from the domain of the cluster's API to the managers. It matches every
// request for the domain and precedes all other routes: its priority is the highest, and the name
// of its stack, which no real stack can have, wins a tie.
func (t *Table) AddAPI(api swarm.APIRoute) {
	const (
		stack = ".gitswarm"
		port  = 443 // only links the route to its target
	)
	target := Target{Service: swarm.NewServiceID(stack, "api"), Port: port, Replicas: map[swarm.TaskID]string{}}
	for _, address := range api.Managers {
		target.Replicas[swarm.TaskID(address)] = address
	}
	t.Targets = append(t.Targets, target)
	t.Routes = append(t.Routes, Entry{Stack: stack, Service: target.Service, ManagerRoots: api.Roots, Route: swarm.Route{
		Name: "api", Rule: swarm.RouteRule{Match: swarm.MatchHost, Values: []string{api.Domain}}, Priority: math.MaxInt,
		Plain: true, TLS: true, Port: port, Scheme: swarm.SchemeHTTPS,
		Steps: []swarm.RouteStep{{Redirect: &swarm.RedirectStep{Scheme: "https"}}},
	}})
}

// toManagers reports whether r, which may be nil, is the route of the cluster's API.
func (r *route) toManagers() bool { return r != nil && len(r.ManagerRoots) > 0 }
