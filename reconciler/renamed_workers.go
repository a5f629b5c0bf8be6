package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// A removed service normally stops last. A worker that only got another name stops before its successor starts,
// as in an update, because it may not tolerate running twice.

// formerWorkers returns the replicas of the removed worker that a new service continues.
func (s *situation) formerWorkers(sv *service, def *swarm.Service) (former []*replica) {
	if sv.leftBehind(sv) != nil {
		return nil
	}
	for _, other := range s.services {
		old := sv.leftBehind(other)
		if other.want != nil || old == nil || !sameProgram(old, def) {
			continue
		}
		if s.isSoleWorker(other, old) && s.isSoleWorker(sv, def) {
			former = append(former, other.extra...)
		}
	}
	return former
}

// leftBehind returns another service's definition in the revision that sv is leaving, or nil.
func (sv *service) leftBehind(other *service) *swarm.Service {
	if sv.to == nil || sv.back { // sv is being restored by a rollback
		return other.to
	}
	return other.from
}

// isSoleWorker reports whether a service never has two containers, and has no clients that would miss it.
func (s *situation) isSoleWorker(sv *service, def *swarm.Service) bool {
	single := def.Mode == swarm.Replicated && def.Replicas <= 1 && def.OrderOf(def.Update) == swarm.StopFirst
	if !single || def.Quorum != "" || def.Schedule.Line != "" {
		return false
	}
	hasAliases := slices.ContainsFunc(def.Task.Networks, func(a swarm.Attachment) bool { return len(a.Aliases) > 0 })
	startsImageServer := len(def.Image.Ports) > 0 && def.Task.Command == nil && def.Task.Entrypoint == nil
	hasDependents := slices.ContainsFunc(s.services, func(other *service) bool { return s.dependsOn(other, sv) })
	return len(def.ClientPorts()) == 0 && !hasAliases && !startsImageServer && !hasDependents
}

// sameProgram ignores the image's version, and the name of a built image, which is that of its service.
func sameProgram(a, b *swarm.Service) bool {
	sameImage := a.BuildID != "" && b.BuildID != "" || swarm.RepositoryOf(a.Task.Image) == swarm.RepositoryOf(b.Task.Image)
	return sameImage && slices.Equal(a.Task.Entrypoint, b.Task.Entrypoint) && slices.Equal(a.Task.Command, b.Task.Command)
}
