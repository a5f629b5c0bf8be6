package reconciler

import (
	"cmp"
	"fmt"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// failure is what makes a rollout fail.
type failure struct {
	replica     *replica
	at          time.Time
	why         string
	environment bool // nothing but the environment is to blame
	requests    bool // the containers run, but requests to them fail

	suspects []*service // roll back too, whatever their groups
}

// isNew reports whether the rollout brought the task, or took it over from the
// one that it superseded: its end, and its health, are the rollout's. That includes
// a task that was restarted after a failed rollout, because its spec is still unproven.
func (s *situation) isNew(sv *service, t *task) bool {
	r := s.rollout
	restarted := t.Rollout == 0
	adoptsRestarts := !sv.back && !sv.ends
	if r.Phase.Ended() || sv.want == nil || restarted && !adoptsRestarts {
		return false
	}
	if t.Spec != sv.want.Spec || t.Generation != sv.generation {
		return false
	}
	if sv.back && !t.specSince().Before(r.Turned) {
		return t.Rollout == r.ID
	}
	if sv.back { // on its way before, for a revision that wanted the same of it
		served := !t.Status.Healthy.IsZero() && t.Status.Healthy.Before(r.Turned)
		return !served && t.Desired <= swarm.DesiredRun && !endedBefore(t, r.Turned)
	}
	takenOver := sv.changed() && t.Desired <= swarm.DesiredRun && !endedBefore(t, r.Began)
	created := !restarted && t.Rollout == r.ID
	return created || takenOver
}

// failed reports whether the task's end is a failure of the rollout's content.
func (s *comparison) failed(sv *service, st *replica, t *task) bool {
	since := s.rollout.Began
	if sv.back {
		since = s.rollout.Turned
	}
	if st.late || t.lost || !s.isNew(sv, t) || !byItself(t) || endedBefore(t, since) {
		return false
	}
	switch t.Status.State {
	case swarm.TaskStopped: // by somebody who may
		return false
	case swarm.TaskComplete:
		return !mayComplete(t, sv.want)
	}
	return true
}

// endedBefore reports whether a task had ended when something was begun, which
// may have been in the same instant.
func endedBefore(t *task, begun time.Time) bool {
	return !t.Status.State.Live() && t.Created.Before(begun) && !t.Status.Since.After(begun)
}

// tolerated returns the replica's failure in this rollout, or nil. That the
// rollout goes on says that it is tolerated. A job that may be tried again has
// not failed yet.
func (s *judgement) tolerated(st *replica) *failure {
	sv := st.service
	if s.rollout.Phase.Ended() || sv.want == nil || st.late || sv.ends && s.satisfied(st, sv.goal()) {
		return nil
	}

	if f := s.failedStep(st); f != nil && !f.environment {
		return f
	}

	var first, last *task
	count := 0
	for _, t := range st.tasks {
		if s.failed(sv, st, t) {
			first, last = cmp.Or(first, t), t
			count++
		}
	}
	spare := 0
	if sv.ends && sv.want.Restart.Condition != swarm.RestartNone {
		spare = sv.want.Restart.MaxAttempts
	}
	if last != nil && (count > spare || !s.restarts(st, sv.goal(), last)) && !s.inStartup(st, first, last) {
		why := st.name() + " " + reason(last)
		if last.Status.State == swarm.TaskComplete { // as under Docker Compose, where a program that is done needs no word for it
			why += ", but is expected to keep running; if it is meant to exit, set restart: on-failure"
		}
		return &failure{replica: st, at: first.Status.Since, why: why}
	}
	if f := s.portFailure(st); f != nil {
		return f
	}
	return s.overtime(st)
}

// overtime returns the failure of a replica that was not healthy within its
// deadline, or nil.
func (s *judgement) overtime(st *replica) *failure {
	sv := st.service
	first, last := s.trial(st)
	if last == nil || last.healthy() && !last.Reloads() {
		return nil
	}
	if !last.began() {
		first = later(first, s.stepProgress(sv))
	}
	if sv.inQuorum {
		first = s.memberTrial(st, last, first)
	}
	due := s.deadlineFrom(first).Add(deadline(sv))
	s.ask(due)
	if s.now.Before(due) {
		return nil
	}

	if f := s.failedStep(st); f != nil {
		return f
	}
	f := &failure{replica: st, at: due, why: fmt.Sprintf("%s did not become healthy within %s", st.name(), deadline(sv))}
	if last.healthy() { // its program is not at fault: the files did not get there
		f.environment = true
		f.why = fmt.Sprintf("%s did not reload its files within %s", st.name(), deadline(sv))
	}
	if !last.Status.State.Running() {
		f.environment = true
		f.why += ": " + reason(last)
	} else if !last.healthy() && last.Status.Message != "" {
		f.why += ": " + reason(last)
	}
	return f
}

// since is when a wait began, as far as this leader knows: where it has just
// begun, or its clock was put forward, what passed before counts for nobody.
func (s *situation) since(at time.Time) time.Time { return later(at, s.rollout.Opened) }

// DefaultDeadline is the progress deadline of a service that sets none.
const DefaultDeadline = 10 * time.Minute

// deadline is how long a new task of the service may take to be healthy.
func deadline(sv *service) time.Duration {
	if sv.want.Deadline > 0 {
		return sv.want.Deadline
	}
	return DefaultDeadline
}

// trial returns since when the replica tries to become healthy in this rollout,
// and its newest task that does. Before the rollout touched anything, time is
// not counted; nor while an old task takes its time to stop.
func (s *comparison) trial(st *replica) (first time.Time, last *task) {
	for _, t := range st.tasks {
		if !s.isNew(st.service, t) || t.Excused != "" || t.lost || t.asked() {
			continue
		}
		since := t.Touched
		if since.IsZero() {
			if s.rollout.Touched.IsZero() || st.any(func(old *task) bool { return old.live() && old.asked() }) {
				continue
			}
			since = later(later(t.Created, s.rollout.Touched), t.NotBefore)
		}
		since = later(later(since, t.specSince()), s.rollout.Began)
		if st.service.back {
			since = later(since, s.rollout.Turned)
		}
		switch {
		case t.live():
		case t.environment() && t.Status.Healthy.IsZero():
		case last != nil && last.live(): // the older one came back with its node
			continue
		default: // it ended: its successor has its own time
			first, last = time.Time{}, nil
			continue
		}
		if last == nil {
			first = since
		}
		last = t
	}
	return first, last
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// judge returns the first failure that its service does not tolerate, or nil.
func (s *step) judge() *failure {
	var worst *failure
	for _, sv := range s.services {
		f := s.judgeService(sv)
		if f != nil && (worst == nil || f.at.Before(worst.at)) {
			worst = f
		}
	}
	return worst
}

func (s *step) judgeService(sv *service) *failure {
	var first *failure
	count, environment := s.rollout.Failed[sv.name], true
	for _, st := range sv.replicas {
		f := s.tolerated(st)
		if f == nil {
			continue
		}
		count++
		environment = environment && f.environment
		if first == nil || f.at.Before(first.at) {
			first = f
		}
	}

	policy := sv.policy()
	if policy.OnFailure == swarm.FailureContinue {
		return nil
	}
	if s.awaitsPromotion(sv) || sv.inQuorum { // a canary stands for all replicas, and a failed member holds up the others
		policy.MaxFailureRatio = 0
	}
	if first == nil || float64(count)/float64(max(1, s.rollout.Dirty[sv.name])) <= policy.MaxFailureRatio {
		return cmp.Or(s.failedAnalysis(sv), s.failedVerification(sv), s.waitedInVain(sv))
	}
	first.environment = environment
	return first
}
