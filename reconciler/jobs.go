package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// ends reports whether the service's tasks are meant to end: it is a job, or
// another service waits for it to complete.
func (s *situation) ends(sv *service) bool {
	if sv.want != nil && sv.want.Mode.Job() {
		return true
	}
	stack := s.content(s.rollout.To)
	if sv.want == nil || sv.back || s.rollout.Phase == swarm.PhaseHealthy || s.rollout.Phase == swarm.PhaseRolledBack {
		stack = s.view.Healthy
	}
	return stack != nil && awaited(stack, sv.name)
}

// awaited reports whether a service of the stack waits for name to complete.
func awaited(stack *swarm.Stack, name string) bool { return stack.Awaits(name) }

// idle reports whether a job has no reason to run: it ran when its spec last
// changed and when it was last asked to, or the stack goes back.
func (s *situation) idle(sv *service) bool {
	switch {
	case !sv.ends:
		return false
	case sv.back, s.rollout.Phase == swarm.PhaseRolledBack && sv.generation <= sv.reached():
		return true
	case sv.generation > sv.reached():
		return false
	}
	held := s.markOf(sv.name).Held() && s.isOneShot(sv)
	return !sv.changed() || held || s.skipsMigration(sv)
}

// startsAnew reports whether a replica that has nothing to restart may be filled.
func (s *comparison) startsAnew(st *replica) bool {
	sv := st.service
	if !s.idle(sv) {
		return true
	}
	newNode := sv.want.Mode == swarm.GlobalJob && len(st.tasks) == 0
	return newNode && !sv.back && s.rollout.Phase != swarm.PhaseRolledBack
}

// restsAfter reports whether the replica is a job's, and the job is not to run
// there: it goes back, or has no reason to run and nothing to try again.
func (s *comparison) restsAfter(st *replica, g target, fresh bool) bool {
	if !st.service.ends {
		return false
	}
	last := s.lastOf(st, g)
	return st.service.back || s.rollout.Phase == swarm.PhaseRolledBack || !fresh && (last == nil || last.asked())
}

// satisfied reports whether the replica's last task ended, and that is all that
// the target asks of it.
func (s *situation) satisfied(st *replica, g target) bool {
	last := s.lastOf(st, g)
	return last != nil && last.Status.State == swarm.TaskComplete && mayComplete(last, g.def)
}

// mayComplete reports whether a task that exited 0 has done what it was asked.
func mayComplete(t *task, def *swarm.Service) bool {
	if t.replica.service.ends {
		return true
	}
	var history []swarm.Task
	for _, earlier := range t.replica.tasks[:slices.Index(t.replica.tasks, t)+1] {
		history = append(history, earlier.Task)
	}
	return def.Completed(history)
}

// lastOf returns the replica's newest task if it ended, or is gone, and was what
// the target asks for. While another one holds the replica it is nil, with the two
// exceptions below.
func (s *situation) lastOf(st *replica, g target) *task {
	if g.def == nil {
		return nil
	}
	matches := func(t *task) bool { return t.Spec == g.def.Spec && t.Generation == g.generation }
	last := st.newest(func(t *task) bool { return !t.staying() && (t.began() || matches(t)) })
	if last == nil || last.live() || !matches(last) || s.forgiven(st.service, last) {
		return nil
	}
	switch {
	case !st.any((*task).staying):
		return last
	case last == s.latestAttempt(st) && !st.any(func(t *task) bool { return t.staying() && !s.leftover(t) }):
		return last // what holds the replica does so because this one failed
	case s.isNew(st.service, last) && last.Excused == "":
		return last // the running rollout brought it to replace what holds the replica
	}
	return nil
}

// forgiven reports whether the task ended before the rollout that tries its
// spec again.
func (s *situation) forgiven(sv *service, t *task) bool {
	return s.bygone(sv, t) && (t.Status.State != swarm.TaskComplete || !mayComplete(t, sv.to))
}

// bygone reports whether the task ended before the running rollout brought its
// service another spec, or the same once more.
func (s *situation) bygone(sv *service, t *task) bool {
	brought := sv.changed() && !s.rollout.Phase.Ended() && t.Spec == sv.to.Spec
	return brought && (t.Rollout == 0 && !s.isNew(sv, t) || endedBefore(t, s.rollout.Began))
}

// hardToUndo returns the name of a job that completed in this rollout and was
// not declared reversible, or "".
func (s *situation) hardToUndo(groups map[string]bool) string {
	for _, sv := range s.services {
		if !sv.ends || sv.to == nil || sv.to.Reversible || !sv.changed() || !groups[group(sv)] {
			continue
		}
		for _, st := range sv.all() {
			if st.any(func(t *task) bool {
				return t.Status.State == swarm.TaskComplete && t.Rollout == s.rollout.ID && t.Spec == sv.to.Spec
			}) {
				return sv.name
			}
		}
	}
	return ""
}
