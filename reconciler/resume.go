package reconciler

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// A rollback or a restart has no earlier revision to return to, and its content has worked before.
// If it fails, the cause is probably outside the stack, such as a database that is down. It therefore
// stops replacing replicas, leaves the failed ones to their restart policy, and resumes once they
// are healthy.

// interrupt marks the rollout, which has just failed or paused, as one that resumes. The mark is
// Touched == Over, which earlier builds never stored, so an upgrade resumes nothing.
func (s *step) interrupt() {
	s.rollout.Over, s.rollout.Touched = s.now, s.now
}

// interrupted reports whether the rollout is in the given phase and waits to resume.
func (s *situation) interrupted(phase swarm.Phase) bool {
	r := s.rollout
	return r.Phase == phase && !r.Over.IsZero() && r.Touched.Equal(r.Over) && s.view.Healthy != nil
}

// continuesRollback reports whether a replica keeps trying to run the last healthy revision after
// the rollback failed. A replica that serves the failed revision is left alone until it resumes.
func (s *judgement) continuesRollback(st *replica) bool {
	resumable := st.service.back && s.interrupted(swarm.PhaseFailed) && !s.diverged(st)
	return resumable && s.mine(st, false, s.view.Record.Suspended == "")
}

// diverged reports whether a replica has written data since the rollback failed that the healthy revision
// does not mount. Only a change that passes the data guard may take it away from that data.
func (s *situation) diverged(st *replica) bool {
	tasks := make([]swarm.Task, len(st.tasks))
	for i, t := range st.tasks {
		tasks[i] = t.Task
	}
	return st.service.back && len(singlewriter.Diverged(s.rollout, st.service.from, st.service.to, tasks)) > 0
}

// firstDiverged returns a replica that keeps a failed rollback from resuming, or nil.
func (s *situation) firstDiverged() *replica {
	for _, sv := range s.services {
		if i := slices.IndexFunc(sv.replicas, s.diverged); i >= 0 {
			return sv.replicas[i]
		}
	}
	return nil
}

// resumeRollback starts a rollout that finishes a failed rollback, once every replica that the
// rollback has reached is healthy.
func (s *step) resumeRollback() {
	r := &s.rollout
	if !s.interrupted(swarm.PhaseFailed) || s.content(r.To) == nil || !s.quarantined(r.To.Content) {
		return
	}
	if slices.ContainsFunc(s.services, func(sv *service) bool { return slices.ContainsFunc(sv.replicas, s.delaysRollback) }) {
		return
	}
	if st := s.firstDiverged(); st != nil {
		r.Why = fmt.Sprintf("the rollback was interrupted, and finishing it would hide what %s has written since; "+
			"run `gitswarm retry %s` to keep that data, or `gitswarm rollback %[2]s`", st.name(), s.view.Record.Name)
		return
	}
	r.ID, r.Phase, r.Failed = r.ID+1, swarm.PhaseRollingBack, nil
	r.Began, r.Touched, r.Turned, r.Over = s.now, s.now, s.now, time.Time{}
	r.Why = "the update failed, and the rollback continued after " + r.FailedBy + " recovered"
	r.FailedBy = "" // it failed the rollback, and may never have run the failed revision
	s.load()
	s.countDirty(func(sv *service) bool { return sv.back })
	s.happened("rollout", nil, r.To.Revision.Short()+" continued rolling back to "+r.From.Revision.Short())
}

// delaysRollback reports whether a replica has yet to recover before a failed rollback resumes.
func (s *judgement) delaysRollback(st *replica) bool {
	sv := st.service
	if sv.ends || st.late || sv.policy().OnFailure == swarm.FailureContinue || !s.continuesRollback(st) {
		return false
	}
	last := s.lastOf(st, sv.goal())
	downBefore := last != nil && endedBefore(last, s.rollout.Turned) && s.keeper(st, sv.goal()) == nil
	return !downBefore && !s.replicaRecovered(st)
}
