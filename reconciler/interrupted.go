package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Interrupted returns the services that will have downtime when the accepted revision is rolled
// out. A service has downtime if all of its replicas are replaced at once in stop-first order.
func Interrupted(view View) (services []string) {
	if view.Record.Removing || view.Accepted == nil {
		return nil
	}
	view.Record.Rollout = swarm.Rollout{From: view.Record.Healthy, To: view.Record.Accepted, Phase: swarm.PhaseWaiting}
	s := newStep(view, time.Time{})
	for _, sv := range s.services {
		if sv.want != nil && !sv.ends && s.order(&replica{service: sv}, sv.goal()) != swarm.StartFirst && s.replacesAllAtOnce(sv) {
			services = append(services, sv.name)
		}
	}
	return services
}

func (s *comparison) replacesAllAtOnce(sv *service) bool {
	if slices.ContainsFunc(sv.replicas, func(st *replica) bool { return st.withPeers() != nil }) {
		return false
	}
	held, replaced := 0, 0
	for _, st := range sv.replicas {
		if st.any((*task).holding) {
			held++
			if step, ok := s.diffReplica(st); ok && step.Verb == swarm.Replace {
				replaced++
			}
		}
	}
	if held > 1 && s.leader(sv, sv.replicas) != nil {
		return false
	}
	parallelism := sv.policy().Parallelism
	return held > 0 && replaced == held && (parallelism == 0 || parallelism >= held)
}
