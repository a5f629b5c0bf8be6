package reconciler

import (
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// A baseline records how a service responded before a rollout changed anything; see verification.go.

// inheritVerifications returns the baselines for the rollout that follows r. If r has left the stack half
// changed, its current responses are not a valid baseline.
func inheritVerifications(r swarm.Rollout) (inherited []swarm.Verification) {
	if r.Phase == swarm.PhaseHealthy || r.Phase == swarm.PhaseRolledBack {
		return nil
	}
	for _, v := range r.Verifications {
		inherited = append(inherited, swarm.Verification{Service: v.Service, Before: v.Before})
	}
	return inherited
}

// formerWebPortOwner returns the service whose published port may have served HTTP before the rollout, if sv may do so
// afterwards. That is sv itself, or a service from which it takes the port.
func (s *situation) formerWebPortOwner(sv *service) *service {
	if len(sv.to.Ports) == 0 {
		return nil
	}
	for _, other := range append([]*service{sv}, s.services...) {
		continues := func(p swarm.Port) bool {
			return observation.MayServeHTTP(p) && (other == sv || slices.ContainsFunc(sv.to.Ports, p.SameAs))
		}
		if other.from != nil && slices.ContainsFunc(other.from.Ports, continues) && !isDatabase(other.from) {
			return other
		}
	}
	return nil
}

// withMovedPort returns a baseline in which a port that the rollout publishes under another number has that number.
func withMovedPort(before swarm.Responses, now []swarm.RootResponse) swarm.Responses {
	missingFrom := func(roots []swarm.RootResponse) func(swarm.RootResponse) bool {
		return func(root swarm.RootResponse) bool { return !wasMeasured(roots, root) }
	}
	gone, added := slices.IndexFunc(before.Roots, missingFrom(now)), slices.IndexFunc(now, missingFrom(before.Roots))
	if gone >= 0 && added >= 0 {
		before.Roots = slices.Clone(before.Roots)
		before.Roots[gone].Route = now[added].Route
	}
	return before
}

// startVerifications records the baselines of a rollout that has not changed anything yet. It reports whether it
// has all of them.
func (s *step) startVerifications() bool {
	r, record := &s.rollout, s.view.Record
	// A rollout that waits can be touched before it has baselines, by the start of a missing replica.
	underway := !r.Touched.IsZero() && r.ID == record.Rollout.ID && r.Phase != swarm.PhaseWaiting
	if underway || s.view.Responses == nil || s.view.Recovery.Active {
		return true
	}
	if !slices.ContainsFunc(s.services, affectsResponses) && r.From.Content != r.To.Content {
		r.Verifications = nil
		return true
	}
	var all []swarm.Verification
	var baselines []swarm.ResponseWatch
	complete := true
	for _, sv := range s.services {
		if !s.needsVerification(sv) {
			continue
		}
		v := swarm.Verification{Service: sv.name}
		if known := s.verification(sv); known != nil {
			v = *known
		} else if watch := s.baselineWatch(sv); watch.Task != "" && s.isRelease() {
			result, ok := s.observed(watch)
			v.Before, complete = swarm.Responses{Visitors: result.Visitors, Roots: result.Roots}, complete && ok
			if !slices.ContainsFunc(baselines, func(other swarm.ResponseWatch) bool { return other.Task == watch.Task }) {
				baselines = append(baselines, watch)
			}
		}
		all = append(all, v)
	}
	if r.Verifications = all; !complete {
		s.decision.Watch = baselines
	}
	return complete
}

// baselineWatch has no task if nothing has served the service's routes so far.
func (s *step) baselineWatch(sv *service) swarm.ResponseWatch {
	watch := swarm.ResponseWatch{Service: sv.name, Key: s.rollout.ID, Baseline: true, Task: s.view.Handovers.Givers[sv.name]}
	if t := s.baselineTask(sv); t != nil {
		watch.Service, watch.Task = t.Service.Name(), t.ID
	}
	return watch
}

// isRelease reports whether the rollout can be blamed for errors. A restart or a manual rollback only reports them.
func (s *step) isRelease() bool {
	return s.rollout.From.Content != s.rollout.To.Content && !s.isManualRollback(s.previousRollout())
}

// baselineTask returns a task of the stack that has served the service's routes so far, perhaps under another name, or nil.
func (s *situation) baselineTask(sv *service) *task {
	if !s.forwards(sv.to) {
		owner := s.formerWebPortOwner(sv)
		if owner == nil {
			return nil
		}
		return servingTask(owner, func(t *task) bool { return t.Spec == owner.from.Spec })
	}
	takenOver := func(old swarm.Route) bool {
		return slices.ContainsFunc(sv.to.Routes, func(r swarm.Route) bool { return reflect.DeepEqual(r.Rule, old.Rule) })
	}
	for _, other := range append([]*service{sv}, s.services...) {
		if other.from == nil || len(other.from.Routes) == 0 || other != sv && !slices.ContainsFunc(other.from.Routes, takenOver) {
			continue
		}
		return servingTask(other, func(t *task) bool { return t.Spec == other.from.Spec })
	}
	return nil
}
