package reconciler

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A rollout can tolerate a failed replica because of `failure_action: continue` or
// max_failure_ratio. The replica's old task then keeps running. The rollout continues with the
// other replicas and may end as healthy. Meanwhile, restart_policy retries the new revision in the
// failed replica, and the old task is stopped once it can be replaced. These methods describe such
// a replica:
//
//	during the rollout   tolerated       the replica's failure
//	after the rollout    latestAttempt   the newest task of the new revision
//	                     leftover        the old task that is still serving

// latestAttempt returns the replica's newest up-to-date task, or nil if there is none. It ignores
// tasks that belong to a rollout in progress. The task was therefore created either by a rollout
// that has converged, or later by restart_policy.
func (s *situation) latestAttempt(st *replica) *task {
	sv := st.service
	if sv.want == nil || sv.changed() && !s.rollout.Phase.Ended() {
		return nil
	}
	return st.newest(func(t *task) bool { return s.same(t, sv.goal()) && !s.isNew(sv, t) && s.converged(t.Rollout) })
}

// converged reports whether a rollout ended as healthy or rolled back. It is also true for ID 0,
// which means no rollout.
func (s *situation) converged(id uint64) bool {
	phase := swarm.PhaseHealthy
	if last := s.view.Record.Rollout; last.ID == id {
		phase = last.Phase
	}
	for _, ended := range s.view.Record.History {
		if ended.ID == id {
			phase = ended.Phase
		}
	}
	return id == 0 || phase == swarm.PhaseHealthy || phase == swarm.PhaseRolledBack
}

// leftover reports whether a task is outdated and was kept only because its replacement had a
// tolerated failure. This is the case if the same replica has a newer, up-to-date task.
func (s *situation) leftover(t *task) bool {
	attempt := s.latestAttempt(t.replica)
	return attempt != nil && !s.same(t, t.replica.service.goal()) && byAge(t, attempt) < 0
}

// Leftovers returns the outdated tasks that were kept because their replacements had a tolerated
// failure. They cannot be moved to another node, because the revision that they run has been
// superseded.
func Leftovers(view View, now time.Time) []swarm.TaskID {
	s := newStep(view, now)
	var ids []swarm.TaskID
	for _, t := range s.tasks {
		if t.Slot > 0 && t.holding() && s.leftover(t) {
			ids = append(ids, t.ID)
		}
	}
	return ids
}

// passedMonitor reports whether a task started outside a rollout has been healthy for the monitor
// period of its service's update policy.
func (s *judgement) passedMonitor(sv *service, t *task) bool {
	until := s.since(t.Status.Healthy).Add(sv.policy().Monitor)
	s.ask(until)
	return !s.now.Before(until)
}

// toleratedSummary describes the failures that the rollout tolerated, or returns "".
func (s *judgement) toleratedSummary() string {
	var replicas []string
	for _, sv := range s.services {
		if f := cmp.Or(s.failedAnalysis(sv), s.failedVerification(sv)); f != nil {
			replicas = append(replicas, f.why)
		}
		for _, st := range sv.replicas {
			f := s.tolerated(st)
			if f == nil {
				continue
			}
			reason := f.why
			if old := st.newest(func(t *task) bool { return t.staying() && t.healthy() && !s.same(t, sv.goal()) }); old != nil {
				reason += " and " + old.Revision.Short() + " is still serving"
			}
			replicas = append(replicas, reason)
		}
	}
	if len(replicas) == 0 {
		return ""
	}
	return fmt.Sprintf("tolerated failures: %s", strings.Join(replicas, ", "))
}
