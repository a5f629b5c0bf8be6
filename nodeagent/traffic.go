package nodeagent

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// trafficReports returns what the node's router has counted. A router that is restarting has
// nothing to report, which must not make the node look unreachable.
func (a *Agent) trafficReports(context.Context, bool) ([]swarm.TrafficReport, error) {
	reports, err := a.router.Traffic()
	if err != nil {
		a.log.Debug("failed to read the request counts of rollouts", "err", err)
	}
	return reports, nil
}

// routedBackends returns the tasks that take a service's HTTP requests. During a rollout, they
// include new tasks that take no other connections yet.
func routedBackends(s swarm.AssignedService) []swarm.Backend {
	backends := slices.Clip(s.Backends)
	for _, b := range s.Others {
		if s.Split != nil && slices.Contains(s.Split.New, b.Task) {
			backends = append(backends, b)
		}
	}
	return backends
}
