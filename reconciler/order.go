package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/swarm"
)

// order returns whether a replica's new task starts before its old one stops. On the way back, stop-first holds if
// either revision asks for it: the one that goes may share its data with the other.
func (s *comparison) order(st *replica, g target) swarm.Order {
	sv := st.service
	if sv.inQuorum || exclusive(g.def) || sv.sharesImplicitData(g.def) { // two containers would claim one identity, or write the same files
		return swarm.StopFirst
	}
	if s.servesUntilHandover(sv) {
		return swarm.StartFirst
	}
	if !sv.back {
		return orderBeside(g.def, g.def.Update, sv.from)
	}
	policy := g.def.Rollback
	if to := sv.to; to != nil {
		if orderBeside(to, to.Rollback, g.def) == swarm.StopFirst || sv.sharesImplicitData(to) {
			return swarm.StopFirst
		}
		if to.Rollback.Order == swarm.AutoOrder { // revisions of release 0.5.0 say stop-first by default
			policy.Order = swarm.AutoOrder
		}
	}
	return orderBeside(g.def, policy, sv.to)
}

// servesUntilHandover reports whether a stateless server gives its last route or port to another stack. Its new
// version looks like a worker, but has the traffic until the receiver is ready, so it keeps the default order.
func (s *comparison) servesUntilHandover(sv *service) bool {
	if sv.from == nil || sv.to == nil || !slices.Contains(s.view.Handovers.Gives, sv.name) {
		return false
	}
	if sv.from.Update.Order != swarm.AutoOrder || len(sv.to.Routes)+len(sv.to.Ports) > 0 {
		return false
	}
	serving := *sv.to
	serving.Routes, serving.Ports = sv.from.Routes, sv.from.Ports
	return !sv.sharesImplicitData(sv.to) && orderBeside(&serving, sv.from.Update, sv.from) == swarm.StartFirst
}

// orderBeside returns the order of a policy, given the service's other version, which may be nil. By default, two
// containers overlap only if both versions are stateless servers.
func orderBeside(def *swarm.Service, policy swarm.RolloutPolicy, other *swarm.Service) swarm.Order {
	otherMayOverlap := other == nil || other.MayOverlapByDefault() && !isDatabase(other)
	if policy.Order == swarm.AutoOrder && (isDatabase(def) || !otherMayOverlap) {
		return swarm.StopFirst
	}
	return def.OrderOf(policy)
}

// isDatabase does not require files, because a database may have rows that it has not written yet.
func isDatabase(def *swarm.Service) bool {
	_, found := dbserver.Of(def)
	return found
}

// sharesImplicitData reports whether a new container would take over an implicit volume that may hold data.
func (sv *service) sharesImplicitData(def *swarm.Service) bool {
	if _, alone := def.WritesImplicitVolumeAlone(); !alone {
		return false
	}
	// A new volume is filled from the old container once that has stopped.
	sameTarget := func(a, b swarm.Mount) bool { return a.Target == b.Target }
	changesVolumes := sv.from != nil && sv.to != nil && !slices.EqualFunc(sv.from.Task.ImplicitVolumes(), sv.to.Task.ImplicitVolumes(), sameTarget)
	mayHaveWritten := func(t *task) bool {
		return t.Status.Writes.Written != 0 || t.live() && hasImplicitData(def, t.Task)
	}
	return changesVolumes || isDatabase(def) || slices.ContainsFunc(sv.all(), func(st *replica) bool { return st.any(mayHaveWritten) })
}
