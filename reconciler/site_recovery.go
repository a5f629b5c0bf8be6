package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// After the loss of a site, all services start at once, while images and volumes are still being
// restored. Until that is over, a failure says nothing about a revision: it is blamed on the
// environment and retried whatever the restart policy, and no deadline or canary runs out.

// recoveryBackoff limits the delay before such a retry, so that a service serves soon after its
// dependencies do.
const recoveryBackoff = 10 * time.Second

// blameRecovery makes the environment the cause of a task's failure during a site recovery.
func (s *situation) blameRecovery(t *task) {
	if t.Status.State == swarm.TaskFailed && s.view.Recovery.Covers(t.Created) {
		t.Status.Cause = swarm.CauseEnvironment
	}
}

// limitBackoff returns the delay before a failed task is retried.
func (s *situation) limitBackoff(t *task, delay time.Duration) time.Duration {
	if s.view.Recovery.Covers(t.Created) {
		return min(delay, recoveryBackoff)
	}
	return delay
}

// deadlineFrom returns when a progress deadline starts for something that began at the given time.
func (s *situation) deadlineFrom(at time.Time) time.Time {
	if s.view.Recovery.Active {
		return s.now
	}
	return later(s.since(at), s.view.Recovery.Ended)
}

// recoversOldVersion reports whether a replica must run the last healthy revision again before its
// canary starts. Otherwise a canary that ran beside the old task would come back alone, and get all
// requests.
func (s *situation) recoversOldVersion(st *replica) bool {
	sv := st.service
	if !s.view.Recovery.Active || sv.from == nil || !s.awaitsPromotion(sv) || slices.Contains(s.view.Revoked, sv.name) {
		return false
	}
	old := st.newest(func(t *task) bool { return t.Spec == sv.from.Spec })
	return old != nil && !old.asked() && !st.any(func(t *task) bool { return t.holding() && t.Spec != old.Spec })
}

// tendOldVersion tends a replica if recoversOldVersion holds, and reports whether it did.
func (s *changes) tendOldVersion(st *replica) bool {
	if !s.recoversOldVersion(st) {
		return false
	}
	old := st.newest(func(t *task) bool { return t.Spec == st.service.from.Spec })
	s.tend(st, target{def: st.service.from, generation: old.Generation, anywhere: true}, true)
	return true
}
