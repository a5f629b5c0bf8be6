package reconciler

import (
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Retry returns the decision for `gitswarm retry`. When an external failure such as a registry
// outage blocks a rollout, the rollout is normally retried after a backoff. A manual retry skips
// the backoff, on the assumption that the operator has fixed the cause. The decision is empty if no
// backoff is pending. Retry does not lift the quarantine of a failed revision.
func Retry(view View, now time.Time) swarm.Decision {
	s := newStep(view, now)
	r := &s.rollout
	switch {
	case r.Phase == swarm.PhaseRollingBack: // during a rollback, Again records that the environment caused the failure
	case !r.Again.IsZero():
		r.Again = time.Time{}
	case view.Record.Frozen(): // the rollout continues when the stack is resumed
	case r.Phase == swarm.PhasePaused && r.From.Content == r.To.Content, // a restart, which has no quarantine to lift
		!r.Phase.Ended() && r.Phase != swarm.PhasePaused && s.refusal() != "":
		r.Phase = swarm.PhaseSuperseded // the next rollout takes over its progress
		s.end(*r)
	}
	return s.result()
}
