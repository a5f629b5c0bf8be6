package routehealth

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// Most Compose files publish a port instead of declaring a route. Such a port is observed as a route whose
// visitors are not counted. It may not speak HTTP, so until it has worked, only an HTTP error counts as a failure.

func portRouteName(port swarm.Port) string { return "port " + strconv.Itoa(int(port.Published)) }

// observedRoutes returns the service's routes that forward requests, or else one for each port that may serve HTTP.
// A port that has been requested remains one, so that a wrong target is noticed. The caller holds mu.
func (m *Monitor) observedRoutes(service *swarm.AssignedService, withheld ...swarm.Route) []swarm.Route {
	routes := slices.DeleteFunc(slices.Concat(withheld, service.Routes), func(r swarm.Route) bool { return !observation.Forwards(r) })
	if len(routes) > 0 {
		return routes
	}
	for _, port := range service.Ports {
		name := portRouteName(port)
		_, requested := m.rootWorked[routeID{service.ID, name}]
		if observation.MayServeHTTP(port) || observation.OnLoopback(port) && requested {
			rule := swarm.RouteRule{Match: swarm.MatchHost, Values: []string{"localhost"}}
			routes = append(routes, swarm.Route{Name: name, Rule: rule, Port: port.Target, Plain: true})
		}
	}
	return routes
}

// publishedAddress returns where the node itself reaches the port that a route stands for, if it stands for one.
func publishedAddress(service *swarm.AssignedService, route swarm.Route) (netip.AddrPort, bool) {
	for _, port := range service.Ports {
		if portRouteName(port) == route.Name {
			return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port.Published), true
		}
	}
	return netip.AddrPort{}, false
}

func hasOutdatedTarget(service *swarm.AssignedService, wanted []swarm.Port) bool {
	return slices.ContainsFunc(service.Ports, func(port swarm.Port) bool {
		return slices.ContainsFunc(wanted, port.SameAs) && !slices.Contains(wanted, port)
	})
}
