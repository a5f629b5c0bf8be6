package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// releasePorts takes those published ports from services that go which one that stays
// has now: it must not wait for them until everything else is done.
func releasePorts(services []swarm.Service, going []string) {
	for i, s := range services {
		if len(s.Ports) == 0 || !slices.Contains(going, s.Name) {
			continue
		}
		services[i].Ports = slices.DeleteFunc(slices.Clone(s.Ports), func(p swarm.Port) bool {
			return slices.ContainsFunc(services, func(other swarm.Service) bool {
				return !slices.Contains(going, other.Name) && slices.ContainsFunc(other.Ports, p.Excludes)
			})
		})
	}
}
