package reconciler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// `gitswarm stop` stops every task of a stack and freezes its rollout, in whatever phase. The ended
// tasks are kept: they hold the logs, and tell `gitswarm start` what each replica ran, and where.

const stackStopped = "the stack was stopped"

// stopAll stops each service once the services that depend on it have stopped.
func (s *step) stopAll() {
	for _, t := range s.preStart {
		if t.holding() {
			s.stopRun(t, stackStopped)
		}
	}
	for _, sv := range s.services {
		if s.hasLiveDependents(sv) {
			continue
		}
		for _, st := range sv.all() {
			for _, t := range st.tasks {
				s.stopTask(t)
			}
		}
	}
}

func (s *step) stopTask(t *task) {
	switch {
	case t.lost && t.Status.State.Live() && t.Desired < swarm.DesiredStop: // for when its node returns
		s.desire(t, swarm.DesiredStop)
	case t.Job && t.holding():
		t.Excused = stackStopped // so that the interrupted job runs again
	}
	s.push(t, swarm.DesiredStop)
}

// runningDependencies returns the dependencies of sv in a single revision, because the union of
// two revisions may contain a cycle.
func (s *situation) runningDependencies(sv *service) []swarm.Dependency {
	return s.dependencies(cmp.Or(s.view.Healthy, s.view.Accepted))[sv.name]
}

func (s *judgement) hasLiveDependents(sv *service) bool {
	live := func(st *replica) bool {
		return st.any(func(t *task) bool { return t.live() && !s.overdue(st, t) })
	}
	return slices.ContainsFunc(s.services, func(other *service) bool {
		depends := slices.ContainsFunc(s.runningDependencies(other), func(d swarm.Dependency) bool { return d.Service == sv.name })
		return depends && slices.ContainsFunc(other.all(), live)
	})
}

// stoppedTask returns the task that a replica ran when its stack was stopped. It returns nil if
// there was none, or if the replica has had another task since.
func (s *situation) stoppedTask(st *replica) *task {
	at := s.view.Record.Stop.At
	if at.IsZero() || st.any(func(t *task) bool { return t.holding() || t.Created.After(at) }) {
		return nil
	}
	stopped := func(t *task) bool { return t.asked() && t.Desired < swarm.DesiredRemove && !t.DesiredAt.Before(at) }
	if i := slices.IndexFunc(st.tasks, func(t *task) bool { return stopped(t) && !t.Status.Healthy.IsZero() }); i >= 0 {
		return st.tasks[i] // the oldest, because a start-first successor had yet to prove itself
	}
	return st.newest(stopped)
}

// restartsOldVersion reports whether a replica was stopped with the last healthy spec and has yet to
// start again. Without it, a start would skip the canary and give the new revision all traffic.
func (s *situation) restartsOldVersion(sv *service) bool {
	return !slices.Contains(s.view.Revoked, sv.name) && slices.ContainsFunc(sv.replicas, func(st *replica) bool {
		t := s.stoppedTask(st)
		return t != nil && sv.from != nil && t.Spec == sv.from.Spec
	})
}

// awaitsDependencies reports whether a service of a stack that was started again must still wait
// for its depends_on. It waits no longer than its progress deadline, and not for jobs.
func (s *judgement) awaitsDependencies(sv *service) bool {
	if sv.want == nil {
		return false
	}
	until := s.view.Record.Stop.Started.Add(deadline(sv))
	waits := s.now.Before(until) && slices.ContainsFunc(s.runningDependencies(sv), func(d swarm.Dependency) bool {
		other := s.service(d.Service)
		return other != nil && !other.ends && !s.runs(other, d.Condition)
	})
	if waits {
		s.ask(until)
	}
	return waits
}
