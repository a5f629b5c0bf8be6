package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// done reports whether the replica has become what it must be, and since when
// what the rollout brought has proved itself; zero if it brought nothing.
func (s *judgement) done(st *replica) (bool, time.Time) {
	sv, goal := st.service, st.service.goal()
	if mover := s.mover(st, goal); mover != nil { // its place is wrong, and nothing else
		if st.any(func(t *task) bool { return t.live() && !s.same(t, goal) && !s.overdue(st, t) }) {
			return false, time.Time{}
		}
		return s.proven(sv, mover)
	}
	keeper, failed := s.keeper(st, goal), s.tolerated(st)
	for _, t := range st.tasks {
		stays := t.holding() && (failed != nil || s.leftover(t))
		if t != keeper && t.live() && !stays && !s.overdue(st, t) {
			return false, time.Time{}
		}
	}
	if failed != nil {
		return true, failed.at
	}

	last := s.lastOf(st, goal)
	switch {
	case keeper != nil && sv.ends:
		return !s.isNew(sv, keeper), time.Time{}
	case keeper != nil:
		return s.proven(sv, keeper)
	case s.satisfied(st, goal):
		return true, time.Time{}
	case sv.ends:
		return s.idle(sv), time.Time{}
	}
	return last != nil && !last.asked() && !s.isNew(sv, last), time.Time{}
}

// proven reports whether a task has been healthy for as long as its service's
// policy asks. A new leader has not watched: the window counts from its term.
func (s *judgement) proven(sv *service, t *task) (bool, time.Time) {
	if !s.isNew(sv, t) {
		watched := s.converged(t.Rollout) || !t.healthy() // else a rollback brought it, and a commit cut that short
		return watched || s.passedMonitor(sv, t), time.Time{}
	}
	if !t.healthy() || t.Reloads() || t.Status.Incomplete != "" { // only an operator can accept incomplete data
		return false, time.Time{}
	}
	until := s.monitoredUntil(sv, t)
	a := s.analysis(sv)
	if a != nil && slices.Contains(a.Admitted, t.ID) { // the first period was its warm-up
		until = until.Add(sv.policy().Monitor)
	}
	s.ask(until)
	keepsOld := !closedPorts(sv, t).None() && s.hasOldVersion(sv) // otherwise, the port may open once dependents run
	held := keepsOld || s.awaitsResponses(sv) || a != nil && (a.Weight > 0 || s.inconclusive(sv, a, until))
	return !held && !s.now.Before(until), until
}

// monitoredUntil returns the end of a healthy task's monitor period. The first `up` has none, because there is
// nothing to roll back to. It ends at once, so that the next one can roll back to it.
func (s *situation) monitoredUntil(sv *service, t *task) time.Time {
	switch {
	case s.view.Healthy != nil || !s.view.Record.Applied.Local():
		return s.since(later(t.Status.Healthy, t.Status.Reloaded)).Add(sv.policy().Monitor)
	case sv.want.Task.Health == nil:
		return t.Status.Started.Add(swarm.CrashWindow)
	}
	return t.Status.Healthy
}

// cleared lets what is no longer wanted go, once all else has settled or has no
// room beside it, and reports whether that is over.
func (s *step) cleared() bool {
	if s.settled() {
		if len(s.unverified) > 0 || s.portWait() != "" || s.awaitsPortReports() {
			s.touch() // at least its routes are in effect
			return false
		}
		return s.sweep()
	}
	if s.waitsForRemovals() {
		s.touch()
		s.sweep()
		return false
	}
	for _, sv := range s.services {
		s.leaveRest(sv)
	}
	return false
}

// waitsForRemovals reports whether no node has room for something that the rollout brings,
// a host port or memory perhaps, while there is something left that it takes away.
// Without that there was room when the rollout began.
func (s *comparison) waitsForRemovals() bool {
	waits := func(sv *service) bool {
		return slices.ContainsFunc(sv.replicas, func(st *replica) bool {
			last := st.newest(func(t *task) bool { return s.isNew(sv, t) })
			return last != nil && last.unplaced()
		})
	}
	goes := func(sv *service) bool {
		return slices.ContainsFunc(sv.extra, func(st *replica) bool { return st.any((*task).live) })
	}
	return slices.ContainsFunc(s.services, goes) && slices.ContainsFunc(s.services, waits)
}

// settled reports whether every replica that must be there has become what it
// must be.
func (s *step) settled() bool {
	if s.decision.Ended != nil || len(s.decision.Create) > 0 || slices.ContainsFunc(s.preStart, (*task).live) {
		return false
	}
	return !slices.ContainsFunc(s.services, func(sv *service) bool { return !s.allDone(sv) })
}

// sweep removes what is no longer wanted, and reports whether it is gone:
// services that others depend on go last.
func (s *step) sweep() bool {
	clean := true
	for _, sv := range s.services {
		for _, st := range sv.kept {
			s.pushGoers(st)
		}
		if sv.want == nil && s.needed(sv) {
			clean = false
			continue
		}
		for _, st := range sv.extra {
			clean = s.discard(st) && clean
		}
		if len(sv.extra) > 0 && sv.want == nil && s.goesNow(sv) {
			s.happened("rollout", nil, sv.name+" was removed")
		}
	}
	return clean
}

// discard empties a replica that is not wanted, and reports whether it is empty.
// What a revision that failed had added, or what an idle preview had, keeps its logs:
// somebody will ask.
func (s *changes) discard(st *replica) bool {
	if s.leavesLater(st) {
		for _, t := range st.tasks {
			if t.Desired == swarm.DesiredDrain { // by a move; it holds up the other members until it has stopped
				s.push(t, swarm.DesiredStop)
			}
		}
		return false
	}
	return s.discardNow(st)
}

// discardNow is discard without regard to the order in which members leave.
func (s *changes) discardNow(st *replica) bool {
	if s.view.Record.IsIdle() || st.service.back || s.rollout.Phase == swarm.PhaseRolledBack && st.service.to != nil {
		s.pushAll(st)
		return !st.any((*task).live)
	}
	s.clear(st)
	rests := s.rests(st)
	return !st.any(func(t *task) bool { return t != rests || t.live() })
}

// goesNow reports whether this step removes the last of a service.
func (s *step) goesNow(sv *service) bool {
	for _, st := range sv.extra {
		for _, t := range st.tasks {
			if !slices.Contains(s.decision.Forget, t.ID) {
				return false
			}
		}
	}
	return true
}

// succeed ends the rollout: the stack has converged on its target.
func (s *step) succeed() {
	r := &s.rollout
	r.Why = cmp.Or(s.toleratedSummary(), s.olderErrors())
	if !s.finish(swarm.PhaseHealthy) {
		return
	}
	to := r.To
	s.decision.Healthy = &to
	if s.view.Record.Preview != nil {
		s.decision.Told = s.previewRuntime()
	}
	text := to.Revision.Short() + " is healthy"
	if r.Why != "" {
		text += ": " + r.Why
	}
	s.happened("rollout", nil, text)
}

// previewRuntime returns the Decision.Told of a preview whose rollout succeeds. A preview counts as failed while
// Told says so. That must not outlast the commit that cures it, nor wait if an unchanged service cannot run.
func (s *step) previewRuntime() string {
	placed := func(t *task) bool { return t.live() && t.Node != "" }
	stranded := func(sv *service) bool {
		return !sv.ends && slices.ContainsFunc(sv.replicas, func(st *replica) bool { return !st.any(placed) })
	}
	switch {
	case slices.ContainsFunc(s.services, stranded):
		return "degraded"
	case s.view.Record.Told != "" && s.rollout.Why == "":
		return string(swarm.PhaseHealthy)
	}
	return ""
}
