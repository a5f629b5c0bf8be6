package reconciler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// hold keeps every replica as it is: what was begun is finished, what ends is
// restarted as what it was, and nothing else of the rollout is touched.
func (s *step) hold() { s.holdServices(s.services) }

func (s *step) holdServices(services []*service) {
	for _, sv := range services {
		for _, st := range sv.replicas {
			if s.tendOldVersion(st) {
				continue
			}
			if s.continuesStartup(st) || s.continuesRollback(st) {
				s.giveUpMove(st)
				s.tend(st, sv.goal(), s.startsAnew(st))
				continue
			}
			if s.rollout.Phase == swarm.PhaseFailed && s.hopeless(st) {
				s.pushGoers(st)
				continue
			}
			s.tend(st, s.own(st), false)
		}
		returnsToGiver := sv.from == nil && s.mustGiveBack() // the giver cannot start while this service runs
		if s.scaled(sv) || returnsToGiver {
			s.discardExtra(sv)
		}
		s.leaveRest(sv)
	}
}

// tendWhileWaiting keeps a replica as it is. One that an operator has added to a service which the rollout
// does not change starts without the rollout.
func (s *changes) tendWhileWaiting(st *replica) {
	sv, own := st.service, s.own(st)
	if s.isBarredWriter(st, own) || s.wasRolledBack(st, own) {
		own = target{}
	}
	if added := own.def == nil && s.scaled(sv); added && !sv.changed() && !sv.ends {
		s.tend(st, target{def: sv.from, generation: sv.generation, byOperator: true}, true)
		return
	}
	s.tend(st, own, false)
}

// wasRolledBack reports whether a replica has nothing but the stopped task of a service that an earlier rollout has
// added and taken back. If it started now, it would get its traffic without a verification.
func (s *comparison) wasRolledBack(st *replica, own target) bool {
	isAdded := s.view.Healthy != nil && st.service.from == nil
	return own.def != nil && isAdded && s.rollout.Touched.IsZero() && s.current(st).asked()
}

// isBarredWriter reports whether a replica's last task is a stopped writer of an unproven revision, while the
// rollout waits for another stack's writer. After a rollback, that stack may have the data again.
func (s *comparison) isBarredWriter(st *replica, own target) bool {
	if !s.view.Barred || own.def == nil {
		return false
	}
	t, healthy := s.current(st), st.service.from
	return t.Exclusive && t.asked() && (healthy == nil || own.def.Spec != healthy.Spec)
}

func (s *changes) discardExtra(sv *service) {
	for _, st := range sv.extra {
		s.discard(st)
	}
	sv.extra = nil
}

// scaled reports whether an operator set the number of a service's replicas: what
// is too much goes then, whatever became of the rollout.
func (s *situation) scaled(sv *service) bool {
	if sv.want == nil {
		return false
	}
	_, scaled := s.view.Record.ReplicasOf(sv.want)
	return scaled && !sv.want.Mode.PerNode()
}

// scaledAway reports whether an operator has taken the replica of a task from the healthy revision, and only
// the revision that ends this scale wants it back. The healthy revision must not start there.
func (s *situation) scaledAway(t *task) bool {
	sv := t.replica.service
	if sv.from == nil || s.scaled(sv) {
		return false
	}
	replicas, scaled := s.view.Record.ReplicasOf(sv.from)
	removed := t.asked() && !t.DesiredAt.After(s.rollout.Began) && s.stoppedTask(t.replica) == nil
	return scaled && (replicas == 0 || removed)
}

// servesWithoutExtra reports whether every replica that stays serves, and not with a revision that has failed.
func (sv *service) servesWithoutExtra() bool {
	serves := func(t *task) bool { return t.staying() && t.healthy() && (!sv.back || t.Spec == sv.want.Spec) }
	return !slices.ContainsFunc(sv.replicas, func(st *replica) bool { return !st.any(serves) })
}

// leaveRest keeps the replicas that are not wanted, or not wanted now, as they are. One that began to go
// goes on, and an operator's scale does not wait for the rest of the rollout.
func (s *changes) leaveRest(sv *service) {
	if s.scaled(sv) && sv.servesWithoutExtra() {
		s.discardExtra(sv)
	}
	for _, st := range sv.kept {
		s.pushGoers(st)
	}
	for _, st := range sv.extra {
		switch {
		case s.beganToLeave(st):
			s.clear(st)
		case sv.back, s.rollout.Phase == swarm.PhaseFailed, s.abandoned(st): // added by what failed: it is not started again
			s.pushGoers(st)
		case s.hasMadeWay(st):
			s.pushGoers(st)
		default:
			s.tend(st, s.own(st), false)
		}
	}
}

// abandoned reports whether the replica was empty when the rollout began: nobody wanted
// it then, or it waits for an environment that the rollout no longer needs.
func (s *comparison) abandoned(st *replica) bool {
	return !st.any(func(t *task) bool { return !endedBefore(t, s.rollout.Began) })
}

// hopeless reports whether the failed rollout brought the replica's task, and its node could not even
// start it. As under Docker, restart policies apply only to containers that have run.
func (s *comparison) hopeless(st *replica) bool {
	t := s.current(st)
	if t == nil || t.live() || t.lost || t.Excused != "" || t.asked() || t.Rollout != s.rollout.ID {
		return false
	}
	return t.Status.State == swarm.TaskRejected
}

// current returns the task that the replica stands by: the first that holds it and
// serves, else the newest that stays, but none that is only being prepared
// beside another; where none stays, the newest that began.
func (s *comparison) current(st *replica) *task {
	var serves, stays, began *task
	for _, t := range st.tasks {
		if t.holding() && t.healthy() && serves == nil {
			serves = t
		}
		if t.staying() && (t.began() || stays == nil) {
			stays = t
		}
		if t.began() {
			began = t
		}
	}
	switch {
	case serves != nil:
		return serves
	case stays != nil:
		return stays
	}
	return cmp.Or(s.stoppedTask(st), began)
}

// own returns what the replica runs, as its target. Where nobody knows any more
// what that is, a task that runs is let run, and one that ended is followed by
// what last worked.
func (s *comparison) own(st *replica) target {
	t := s.current(st)
	if t == nil {
		return target{}
	}
	sv, healthy := st.service, st.service.from
	if s.scaledAway(t) {
		healthy = nil
	}
	for _, def := range []*swarm.Service{sv.want, sv.to, healthy} {
		if def != nil && def.Spec == t.Spec {
			return target{def: def, generation: t.Generation, ends: t.Job, anywhere: true}
		}
	}
	if t.staying() && !t.obsolete() && (t.began() || !t.Exclusive) { // without its mounts, nothing would keep it from a second writer
		def := swarm.Service{Spec: t.Spec}
		return target{def: &def, generation: t.Generation, ends: t.Job, anywhere: true}
	}
	return target{def: healthy, generation: sv.generation, ends: t.Job, anywhere: true}
}

// hasOwn reports whether the replica holds, or will hold again, something that is
// worth keeping until the rollout gets to it.
func (s *comparison) hasOwn(st *replica) bool {
	t, from := s.current(st), st.service.from
	switch {
	case t == nil, t.asked():
		return false
	case t.healthy() && t.holding():
		return true
	case from == nil, t.Spec != from.Spec:
		return false
	case t.holding(), t.Excused != "", t.lost, t.environment():
		return true
	}
	own := s.own(st)
	return own.def != nil && !s.satisfied(st, own) && s.restarts(st, own, t)
}
