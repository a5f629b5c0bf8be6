package reconciler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// blocked says which dependency the service's next step waits for, or "". On
// the way forward that is what the service depends on; on the way back, what
// depends on it.
func (s *judgement) blocked(sv *service) string { return s.blockedExcept(sv, noService) }

func noService(*service) bool { return false }

// blockedExcept is blocked, but does not wait for the services that ignored accepts.
func (s *judgement) blockedExcept(sv *service, ignored func(*service) bool) string {
	if sv.want == nil {
		return ""
	}
	if sv.back {
		return s.blockedBack(sv, ignored)
	}
	other, dependency := s.unmetExcept(sv, s.waived, ignored)
	if other == nil || sv.policy().OnFailure == swarm.FailureContinue && s.stalled(sv, other) {
		return ""
	}
	if s.awaitsPromotion(other) {
		return sv.name + " is waiting for the canary of " + other.name
	}
	return sv.name + " is waiting for " + other.name + " " + words(dependency.Condition)
}

// unmet returns the first service that sv has to wait for, or nil. It skips the optional dependencies
// that waived accepts.
func (s *comparison) unmet(sv *service, waived func(sv, other *service) bool) (*service, swarm.Dependency) {
	return s.unmetExcept(sv, waived, noService)
}

func (s *comparison) unmetExcept(sv *service, waived func(sv, other *service) bool, ignored func(*service) bool) (*service, swarm.Dependency) {
	for _, dependency := range s.dependencies(s.content(s.rollout.To))[sv.name] {
		other := s.service(dependency.Service)
		if other == nil || other.want == nil || ignored(other) {
			continue
		}
		waits := !s.met(other, dependency.Condition) || sv.changed() && s.awaitsPromotion(other)
		if waits && (!dependency.Optional || !waived(sv, other)) {
			return other, dependency
		}
	}
	return nil, swarm.Dependency{}
}

// waived reports whether sv starts without a dependency that has `required: false`.
func (s *judgement) waived(sv, other *service) bool {
	failed := func(st *replica) bool {
		return s.tolerated(st) != nil || s.recovering() && s.rollout.FailedBy == st.name()
	}
	return slices.ContainsFunc(other.replicas, failed) || s.stalled(sv, other)
}

// stalled reports whether a service has waited for another for the whole of
// its deadline while nothing of the rollout became any better, or waits for one that has
// ended for good. A job may run for as long as it likes, once it was healthy within its
// own deadline.
func (s *judgement) stalled(sv, other *service) bool {
	if s.endedForGood(other) {
		return true
	}
	if s.reaches(other, s.isRolling) { // each member has its own deadline, and waiting for the budget has none
		return false
	}
	runs := func(st *replica) bool {
		t := s.keeper(st, other.goal())
		return t != nil && s.tolerated(st) == nil && (t.healthy() || s.isNew(other, t) || s.arrives(other, t))
	}
	if other.ends && slices.ContainsFunc(other.replicas, runs) {
		return false
	}
	progress := s.deadlineFrom(s.rollout.Began)
	for _, each := range s.services {
		progress = later(progress, s.stepProgress(each))
		for _, st := range each.replicas {
			if !each.ends && st.any(func(t *task) bool { return s.failed(each, st, t) }) {
				continue // its next task is no better than those before
			}
			for _, t := range st.tasks {
				if s.isNew(each, t) && (t.healthy() || each.ends && t.Status.State == swarm.TaskComplete) {
					progress = later(progress, later(t.Status.Since, t.Status.Reloaded))
				}
			}
		}
	}
	due := progress.Add(deadline(sv))
	for _, a := range s.rollout.Analyses { // waiting for a canary or for more requests is no lack of progress
		due = later(due, later(progress, a.Until).Add(maxExtension+deadline(sv)))
	}
	s.ask(due)
	return !s.now.Before(due)
}

// endedForGood reports whether a replica of a service has failed and, by its restart
// policy, gets no successor.
func (s *judgement) endedForGood(sv *service) bool {
	return slices.ContainsFunc(sv.replicas, func(st *replica) bool {
		last := s.lastOf(st, sv.goal())
		return last != nil && !last.live() && s.failed(sv, st, last) && !s.restarts(st, sv.goal(), last)
	})
}

// waitedInVain returns the failure of a service that waited in vain, or nil.
func (s *step) waitedInVain(sv *service) *failure {
	if sv.back || sv.want == nil || s.rollout.Touched.IsZero() && (s.refusal() != "" || !s.beganAny()) {
		return nil
	}
	other, dependency := s.unmet(sv, s.waived)
	if other == nil || !s.stalled(sv, other) {
		return nil
	}
	for _, st := range sv.replicas {
		if s.dirty(st) && !s.begun(st) {
			why := fmt.Sprintf("%s timed out after %s waiting for %s %s", st.name(), deadline(sv), other.name, words(dependency.Condition))
			if s.endedForGood(other) {
				why = fmt.Sprintf("%s cannot start: %s failed and will not be restarted", st.name(), other.name)
			}
			return &failure{replica: st, at: s.now, why: why, environment: !other.changed()}
		}
	}
	return nil
}

func words(condition swarm.Condition) string {
	switch condition {
	case swarm.ServiceHealthy:
		return "to be healthy"
	case swarm.ServiceCompleted:
		return "to complete"
	}
	return "to start"
}

func (s *judgement) blockedBack(sv *service, ignored func(*service) bool) string {
	for _, other := range s.services {
		if other == sv || !other.back || other.want == nil || !s.dependsOn(other, sv) || ignored(other) {
			continue
		}
		for _, st := range other.replicas {
			if done, _ := s.done(st); !done && !st.late {
				return sv.name + " is waiting for " + other.name + " to roll back"
			}
		}
	}
	return ""
}

// met reports whether every replica of a service meets the condition, with what
// it must be now.
func (s *comparison) met(sv *service, condition swarm.Condition) bool {
	return !slices.ContainsFunc(sv.replicas, func(st *replica) bool { return !st.late && !s.replicaMet(st, condition) })
}

func (s *comparison) replicaMet(st *replica, condition swarm.Condition) bool {
	goal := st.service.goal()
	complete := s.satisfied(st, goal) || st.service.ends && s.idle(st.service) && s.lastOf(st, goal) == nil
	keeper := cmp.Or(s.mover(st, goal), s.keeper(st, goal))
	switch {
	case complete && keeper == nil:
		return true
	case condition == swarm.ServiceCompleted, keeper == nil:
		return false
	case condition == swarm.ServiceHealthy:
		return keeper.healthy() && !keeper.Reloads()
	}
	return keeper.Status.State.Running()
}

func (s *situation) service(name string) *service {
	for _, sv := range s.services {
		if sv.name == name {
			return sv
		}
	}
	return nil
}

// dependsOn reports whether a depends on b in the content that the stack comes
// from or goes to.
func (s *situation) dependsOn(a, b *service) bool {
	for _, stack := range []*swarm.Stack{s.view.Healthy, s.content(s.rollout.To)} {
		if slices.ContainsFunc(s.dependencies(stack)[a.name], func(d swarm.Dependency) bool { return d.Service == b.name }) {
			return true
		}
	}
	return false
}

// needed reports whether a service that must go has to wait for another that
// depends on it and is still there.
func (s *situation) needed(sv *service) bool {
	return slices.ContainsFunc(s.services, func(other *service) bool {
		present := slices.ContainsFunc(other.all(), func(st *replica) bool { return st.any((*task).live) })
		return other != sv && present && (other.want == nil || s.view.Record.Removing) && s.dependsOn(other, sv)
	})
}

// dependencies returns what each service of a stack depends on.
func (s *situation) dependencies(stack *swarm.Stack) map[string][]swarm.Dependency {
	if s.edges[stack] == nil {
		s.edges[stack] = acyclic(stack)
	}
	return s.edges[stack]
}

// acyclic returns what each service of a stack depends on. A dependency that
// would close a circle is left out: a corrupt record must not wait for itself.
func acyclic(stack *swarm.Stack) map[string][]swarm.Dependency {
	edges := make(map[string][]swarm.Dependency)
	if stack == nil {
		return edges
	}
	services := make(map[string]swarm.Service, len(stack.Services))
	for _, service := range stack.Services {
		services[service.Name] = service
	}
	const open, closed = 1, 2
	visited := make(map[string]int)

	var visit func(name string)
	visit = func(name string) {
		visited[name] = open
		for _, dependency := range services[name].DependsOn {
			if visited[dependency.Service] == 0 {
				visit(dependency.Service)
			}
			if visited[dependency.Service] == closed {
				edges[name] = append(edges[name], dependency)
			}
		}
		visited[name] = closed
	}
	for _, service := range stack.Services {
		if visited[service.Name] == 0 {
			visit(service.Name)
		}
	}
	return edges
}
