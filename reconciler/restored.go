package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Restored data may be older than the code that runs on it. The services that depend on it therefore stop
// for the switch, get a swarm.RestoreMark, and start again as in a first deployment: migrations run before
// anything serves. No rollout is involved, so this works in any phase and never rolls a revision back.

// halt stops the services whose data a restore is exchanging. Jobs run to completion.
func (s *changes) halt() {
	for _, t := range s.tasks {
		if !t.Job && slices.Contains(s.view.Halted, t.Service.Name()) {
			s.forceOut(t, swarm.DesiredStop)
		}
	}
}

// tendAroundRestore is tend for a replica that a restore concerns. It reports whether it was one.
func (s *changes) tendAroundRestore(st *replica, g target) bool {
	if s.markOf(st.service.name).Held() {
		s.skipSteps(g.def)
	}
	switch sv := st.service; {
	case slices.Contains(s.view.Halted, sv.name):
		return true
	case !g.ends || !s.isOneShot(sv):
		return false
	case s.markOf(sv.name).SkipPreStart:
		return s.forgetFailedReruns(st)
	case !s.needsRerun(st):
		return false
	}
	if !s.view.Record.IsIdle() && !s.awaitsRestoredDependencies(st.service) && !st.any((*task).live) {
		s.create(st, g, time.Time{})
	}
	return true
}

func (s *situation) markOf(service string) swarm.RestoreMark { return s.view.Record.Restored[service] }

// predatesRestore reports whether a task has not seen its service's restored data.
func (s *situation) predatesRestore(t *task) bool {
	return t.Created.Before(s.markOf(t.Service.Name()).At)
}

// isOneShot reports whether a service has a mark, and others wait for it to complete.
func (s *situation) isOneShot(sv *service) bool {
	return sv.ends && s.markOf(sv.name).Index != 0 && awaited(s.runningContent(), sv.name)
}

func (s *situation) runningContent() *swarm.Stack {
	return cmp.Or(s.view.Healthy, s.view.Accepted, &swarm.Stack{})
}

// needsRerun reports whether a one-shot replica has not been tried on the restored data.
func (s *situation) needsRerun(st *replica) bool {
	return !st.any(func(t *task) bool { return !s.predatesRestore(t) && (t.holding() || !t.asked() && t.Excused == "") })
}

// forgetFailedReruns drops what a one-shot replica has failed to do on data that is no longer in use.
func (s *changes) forgetFailedReruns(st *replica) (found bool) {
	for _, t := range st.tasks {
		if !s.predatesRestore(t) || t.Rollout != 0 || t.Status.State == swarm.TaskComplete {
			continue
		}
		if found = true; t.live() {
			s.push(t, swarm.DesiredRemove)
		} else {
			s.drop(t)
		}
	}
	return found
}

// ranOnRestoredData reports whether a completed step need not run again.
func (s *situation) ranOnRestoredData(def *swarm.Service, done swarm.CompletedStep) bool {
	mark := s.markOf(def.Name)
	return mark.SkipPreStart || done.Restore == mark.Index
}

// skipsHeldSteps reports whether a restore keeps the per_replica steps of a task from running. They still run for a
// task with new anonymous volumes, which only they can fill.
func (s *situation) skipsHeldSteps(st *replica, def *swarm.Service, t *swarm.Task) bool {
	inheritsVolumes := func(earlier *task) bool { return earlier.began() && cmp.Or(earlier.Lineage, earlier.ID) == t.Lineage }
	return s.markOf(def.Name).Held() && (!def.HasAnonymousVolumes() || st.any(inheritsVolumes))
}

// migrating reports whether a service has yet to complete, or to run its steps, on the restored data.
func (s *situation) migrating(sv *service) bool {
	if mark := s.markOf(sv.name); mark.Index == 0 || mark.SkipPreStart || sv.want == nil {
		return false
	}
	if s.isOneShot(sv) {
		return slices.ContainsFunc(sv.replicas, func(st *replica) bool {
			return !st.any(func(t *task) bool { return !s.predatesRestore(t) && t.Status.State == swarm.TaskComplete })
		})
	}
	pending := func(step *swarm.Service) bool { return !step.PreStart.PerReplica && !s.completed(sv.want, step) }
	return !sv.ends && len(sv.replicas) > 0 && !s.resumed(sv) && slices.ContainsFunc(s.stepsOf(sv.want), pending)
}

// resumed reports whether a service has no mark, or has been started since. From then on, its restarts do
// not wait.
func (s *situation) resumed(sv *service) bool {
	return s.markOf(sv.name).Index == 0 || slices.ContainsFunc(sv.all(), func(st *replica) bool {
		return st.any(func(t *task) bool { return !s.predatesRestore(t) && t.began() })
	})
}

// awaitsRestoredDependencies reports whether a service must not get its first task after a restore yet.
// Migrations, and their depends_on, are awaited for as long as they take. Any other wait ends at the
// service's progress deadline.
func (s *judgement) awaitsRestoredDependencies(sv *service) bool {
	if sv.want == nil || s.resumed(sv) {
		return false
	}
	migrates, starting := s.migrating(sv), false
	for _, d := range s.runningDependencies(sv) {
		switch other := s.service(d.Service); {
		case other == nil || other.want == nil:
		case s.migrating(other):
			return true
		case other.ends: // if it is skipped, its own dependencies still count
			starting = starting || s.awaitsRestoredDependencies(other)
		case s.runs(other, d.Condition):
		case migrates && !d.Optional:
			return true
		default:
			starting = true
		}
	}
	// Many applications reach their database without depends_on, or without waiting for its health check.
	starting = starting || migrates && slices.ContainsFunc(s.services, func(other *service) bool {
		return other != sv && s.holdsRestoredData(other, sv) && !s.runs(other, swarm.ServiceHealthy)
	})
	until := later(s.markOf(sv.name).At, s.view.Record.Stop.Started).Add(deadline(sv))
	if starting {
		s.ask(until)
	}
	return starting && s.now.Before(until)
}

// runs reports whether every replica of a service meets a condition, with whichever revision it has.
func (s *situation) runs(sv *service, condition swarm.Condition) bool {
	return !slices.ContainsFunc(sv.replicas, func(st *replica) bool {
		return !s.satisfied(st, sv.goal()) && !st.any(func(t *task) bool {
			return t.holding() && (t.healthy() || condition != swarm.ServiceHealthy && t.Status.State.Running())
		})
	})
}

// awaitsMigration reports whether a service must not serve yet, because another one is migrating its data.
// A service that a migration depends on never waits, so the waits cannot form a cycle.
func (s *situation) awaitsMigration(sv *service) bool {
	if sv.want == nil || sv.ends || s.resumed(sv) {
		return false
	}
	migrations := slices.DeleteFunc(slices.Clone(s.services), func(other *service) bool { return other == sv || !s.migrating(other) })
	needed := slices.ContainsFunc(migrations, func(other *service) bool {
		return s.holdsRestoredData(sv, other) || s.dependsOnAny(other, func(d *service) bool { return d == sv })
	})
	return !needed && slices.ContainsFunc(migrations, func(other *service) bool { return s.sharesData(sv, other) })
}

// holdsRestoredData reports whether sv is probably the server of the data that another service migrates.
func (s *situation) holdsRestoredData(sv, migration *service) bool {
	server := sv.want != nil && !sv.ends && mountsVolume(sv.want) && len(s.stepsOf(sv.want)) == 0
	return server && s.markOf(sv.name).Index != 0 && !s.sharesData(sv, migration) &&
		!s.dependsOnAny(sv, func(d *service) bool { return d == migration })
}

// sharesData reports whether sv is probably a client of the data that another service migrates: it depends
// on a service with a volume, or it runs the same image and has no volume of its own.
func (s *situation) sharesData(sv, migration *service) bool {
	own := func(m swarm.Mount) bool {
		same := func(other swarm.Mount) bool { return other.Source == m.Source }
		return m.Named() && !slices.ContainsFunc(migration.want.Task.Mounts, same)
	}
	sameApplication := sv.want.Task.Image == migration.want.Task.Image && !slices.ContainsFunc(sv.want.Task.Mounts, own)
	return sameApplication || s.dependsOnAny(sv, func(d *service) bool {
		return d.want != nil && !d.ends && (mountsVolume(d.want) || len(d.want.Task.ImplicitVolumes()) > 0)
	})
}

// dependsOnAny reports whether sv depends on a service that matches, directly or through others.
func (s *situation) dependsOnAny(sv *service, matches func(*service) bool) bool {
	for queue, i := []*service{sv}, 0; i < len(queue); i++ {
		for _, d := range s.runningDependencies(queue[i]) {
			switch other := s.service(d.Service); {
			case other == nil || slices.Contains(queue, other):
			case matches(other):
				return true
			default:
				queue = append(queue, other)
			}
		}
	}
	return false
}
