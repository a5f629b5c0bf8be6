package placement

import (
	"cmp"
	"iter"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// olderPorts returns the upstream ports of the replicas that a rolling update has not replaced yet.
// Those replicas still listen on the ports of their own revision. The current argument is the
// service's existing endpoint, and spec is the digest of the task spec that the next one belongs to.
func olderPorts(current, next swarm.Endpoint, spec swarm.Digest, tasks iter.Seq[*swarm.Task]) (all []swarm.OlderPorts) {
	routes := next.Routes
	if len(current.Older) == 0 && reflect.DeepEqual(current.Routes, routes) && slices.Equal(current.Ports, next.Ports) {
		return nil
	}
	var specs []swarm.Digest
	for task := range tasks {
		if task.Service == current.Service && task.Spec != spec && task.Run == nil && task.Status.State.Live() && !slices.Contains(specs, task.Spec) {
			specs = append(specs, task.Spec)
		}
	}
	if len(specs) == 0 {
		return nil
	}
	slices.Sort(specs)
	former := make([]swarm.Route, len(routes))
	for i, route := range routes {
		former[i] = previousRoute(route, current.Routes)
	}
	for _, older := range specs {
		ports, known := make(map[string]swarm.RoutePort), knownPorts(current, older)
		for i, route := range routes {
			port := known.PortOf(former[i])
			if port.Port != 0 && port != (swarm.Backend{}).PortOf(route) {
				ports[route.Name] = port
			}
		}
		for _, port := range next.Ports {
			at := slices.IndexFunc(current.Ports, port.Excludes)
			if at >= 0 && known.TargetOf(current.Ports[at]) != port.Target {
				ports[port.OlderKey()] = swarm.RoutePort{Port: known.TargetOf(current.Ports[at])}
			}
		}
		if len(ports) > 0 {
			all = append(all, swarm.OlderPorts{Spec: older, Ports: ports})
		}
	}
	return all
}

// knownPorts returns a Backend with the ports recorded for the replicas that run the given task
// spec, if any.
func knownPorts(current swarm.Endpoint, spec swarm.Digest) (b swarm.Backend) {
	for _, older := range current.Older {
		if older.Spec == spec {
			b.Ports = older.Ports
		}
	}
	return b
}

// previousRoute returns the existing route that handled a new route's requests until now. In order
// of preference, that is a route with the same rule, a route with the same name, or the
// lowest-priority route for one of the same hosts. Names alone are unreliable, because they change
// when the list of routes changes.
func previousRoute(route swarm.Route, current []swarm.Route) (former swarm.Route) {
	similarity := func(candidate swarm.Route) (n int) {
		if candidate.Name == route.Name {
			n += 2
		}
		if reflect.DeepEqual(candidate.Rule, route.Rule) {
			n += 4
		}
		if slices.ContainsFunc(candidate.Rule.Hosts(), func(host string) bool { return slices.Contains(route.Rule.Hosts(), host) }) {
			n++
		}
		return n
	}
	best := 0
	for _, candidate := range current {
		if n := similarity(candidate); n > best || n == best && n > 0 && cmp.Less(candidate.Priority, former.Priority) {
			best, former = n, candidate
		}
	}
	return former
}
