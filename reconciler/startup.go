package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A newly added service often exits a few times while its database is starting, and relies on its
// restart policy to recover. These exits fail the rollout only if the crash loop outlasts
// startupWindow.
//
// If the stack has never been healthy, there is nothing to roll back to. The failure is reported,
// and restart policies stay in effect. A new rollout starts once the stack has recovered.

// startupWindow is how long a new service may keep exiting without failing the rollout. It is
// measured from the first exit and capped by progress_deadline.
const startupWindow = 50 * time.Second

// inStartup reports whether a replica is still within startupWindow, given its first and last
// exited tasks. During that time, its restart policy handles the exits. inStartup returns false
// once the next restart would fall outside the window.
func (s *judgement) inStartup(st *replica, first, last *task) bool {
	sv := st.service
	if sv.from != nil || last.Status.State == swarm.TaskRejected || !s.restarts(st, sv.goal(), last) {
		return false
	}
	start, pending := s.prerequisitesReady(sv, first.Status.Since)
	if pending {
		return true
	}
	end := s.since(start).Add(min(startupWindow, deadline(sv)))
	if !last.Status.Since.Add(sv.want.Restart.Delay).After(end) {
		return true
	}
	s.ask(end)
	return s.now.Before(end)
}

// prerequisitesReady returns the time at which the other services became ready, since sv may have
// exited because they were not. The result is never earlier than the given exit time. If a service
// is not ready yet, pending is true.
//
// A dependency of sv is ready when it is healthy. Any other service is ready when its image is
// pulled and it has started. Replicas that failed or missed their deadline are ignored.
func (s *judgement) prerequisitesReady(sv *service, exit time.Time) (ready time.Time, pending bool) {
	ready = exit
	for _, other := range s.services {
		if other == sv || other.want == nil {
			continue
		}
		dependency := !other.ends && s.dependsOn(sv, other)
		for _, st := range other.replicas {
			t := s.keeper(st, other.goal())
			if t == nil || t.Node == "" || !t.began() || !s.isNew(other, t) || t.Created.After(exit) ||
				st.any(func(t *task) bool { return s.failed(other, st, t) }) {
				continue
			}
			at := t.Status.Started
			if dependency {
				at = t.Status.Healthy
			}
			pending = pending || at.IsZero() && s.overtime(st) == nil
			ready = later(ready, at)
		}
	}
	return ready, pending
}

// restarting returns a status message about a replica that exited during this rollout and is not
// healthy yet. It returns "" if there is no such replica.
func (s *judgement) restarting() string {
	for _, sv := range s.services {
		for _, st := range sv.replicas {
			if sv.from != nil || s.serves(st) || s.satisfied(st, sv.goal()) {
				continue
			}
			if last := st.newest(func(t *task) bool { return s.failed(sv, st, t) }); last != nil && s.tolerated(st) == nil {
				return st.name() + " is restarting: " + reason(last)
			}
		}
	}
	return ""
}

// failFirstDeployment fails the rollout of a stack that has never been healthy. If a node rejected
// a task, for example because of a missing executable, the revision is quarantined as in any other
// failed rollout. The same applies if a service fails requests that its previous version still serves.
func (s *step) failFirstDeployment(f *failure) {
	rejected := f.replica.any(func(t *task) bool {
		return t.Status.State == swarm.TaskRejected && s.failed(f.replica.service, f.replica, t)
	})
	sv := f.replica.service
	regressed := s.failedVerification(sv) != nil && slices.ContainsFunc(sv.replicas, s.servesOlderVersion)
	if f.environment || rejected || regressed {
		s.endAsFailed(f)
		return
	}
	if s.finish(swarm.PhaseFailed) {
		s.rollout.Again = s.rollout.Over
		s.happened("rollout", nil, s.rollout.To.Revision.Short()+" was marked as failed: "+s.rollout.Why)
	}
}

// recovering reports whether the stack's first deployment failed but may still recover.
// failFirstDeployment marks this state by setting the rollout's retry time (Again) to its end time
// (Over), so that it can be retried immediately.
func (s *situation) recovering() bool {
	r := s.rollout
	return r.Phase == swarm.PhaseFailed && !r.Again.IsZero() && r.Again.Equal(r.Over) &&
		s.content(r.To) != nil && !s.quarantined(r.To.Content)
}

// continuesStartup reports whether a replica should keep trying to run the revision whose first
// deployment failed. A replica that still serves an older revision is left unchanged until the next
// rollout.
func (s *judgement) continuesStartup(st *replica) bool {
	free := s.view.Record.Suspended == "" && s.blocked(st.service) == ""
	return s.recovering() && !s.defersReplacement(st) && s.mine(st, false, free)
}

func (s *comparison) servesOlderVersion(st *replica) bool {
	return st.any(func(t *task) bool { return t.staying() && t.healthy() && !s.same(t, st.service.goal()) })
}

// defersReplacement reports whether a replica keeps its older version although the new one is ready to replace
// it. Only a rollout compares their responses, so the new one stops until the next rollout.
func (s *judgement) defersReplacement(st *replica) bool {
	sv, goal := st.service, st.service.goal()
	if s.verification(sv) == nil || !s.servesOlderVersion(st) {
		return false
	}
	if keeper := s.keeper(st, goal); keeper != nil {
		return keeper.healthy() && closedPorts(sv, keeper).None() && s.passedMonitor(sv, keeper)
	}
	last := st.newest(func(t *task) bool { return s.same(t, goal) })
	return last != nil && last.asked()
}

// recovered reports whether every started replica has completed or has been healthy for its monitor
// period. Services with `failure_action: continue` are ignored, unless another service might be
// waiting for them.
func (s *judgement) recovered() bool {
	blocked := slices.ContainsFunc(s.services, func(sv *service) bool { return s.blocked(sv) != "" })
	for _, sv := range s.services {
		if sv.policy().OnFailure == swarm.FailureContinue && !blocked {
			continue
		}
		if slices.ContainsFunc(sv.replicas, func(st *replica) bool { return !st.late && !s.replicaRecovered(st) }) {
			return false
		}
	}
	return true
}

func (s *judgement) replicaRecovered(st *replica) bool {
	sv, goal := st.service, st.service.goal()
	if keeper := s.keeper(st, goal); keeper != nil {
		serves := keeper.healthy() && keeper.Status.Incomplete == "" && closedPorts(sv, keeper).None()
		return !sv.ends && serves && s.passedMonitor(sv, keeper)
	}
	attempted := st.any(func(t *task) bool { return s.same(t, goal) })
	return s.satisfied(st, goal) || s.defersReplacement(st) || !attempted && !s.continuesStartup(st)
}
