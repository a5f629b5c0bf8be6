package network

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Some services turn healthy only after they were reached by name: by their own health
// check, by a peer, or by a helper that sets them up. So names inside the cluster do not
// wait for health. Published ports and routes do: they use Backends alone.

func hasStarting(s swarm.AssignedService) bool { return len(s.Starting) > 0 }

// internalServices returns the services as DNS and virtual addresses see them: one without
// a healthy task has its starting tasks as backends.
func (c Config) internalServices() []swarm.AssignedService {
	if !slices.ContainsFunc(c.Services, hasStarting) {
		return c.Services
	}
	services := slices.Clone(c.Services)
	for i, s := range services {
		if len(s.Backends) == 0 {
			services[i].Backends = s.Starting
		}
	}
	return services
}

// reachableStarting leaves out the starting tasks that this node has no path to, by the
// same rules as for backends.
func reachableStarting(services []swarm.AssignedService, cfg Config, g underlay) []swarm.AssignedService {
	if !slices.ContainsFunc(services, hasStarting) {
		return services
	}
	services = slices.Clone(services)
	for i, s := range services {
		if !hasStarting(s) {
			continue
		}
		starting := slices.DeleteFunc(slices.Clone(s.Starting), func(b swarm.Backend) bool {
			_, other := g.others[b.Node]
			return !other && b.Node != cfg.Node && b.Node != ""
		})
		cfg.Services = []swarm.AssignedService{{Backends: starting}}
		services[i].Starting = attainable(cfg, g)[0].Backends
	}
	return services
}

// resolvesToSelf reports whether a container gets its own address for the names of its
// service: while it takes no connections, so that its health check tests itself, and while
// it is the only backend. The latter lets a program bind to its name although it has no
// health check and so is healthy at once. The services are sorted by ID.
func (c Config) resolvesToSelf(e Endpoint) bool {
	at, found := slices.BinarySearchFunc(c.Services, e.Service, func(s swarm.AssignedService, id swarm.ServiceID) int {
		return cmp.Compare(s.ID, id)
	})
	if !e.Replica || !found {
		return false
	}
	backends := c.Services[at].Backends
	return len(backends) == 1 || !slices.ContainsFunc(backends, func(b swarm.Backend) bool { return b.Task == e.Task })
}
