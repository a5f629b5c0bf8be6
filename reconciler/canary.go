package reconciler

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// awaitsPromotion reports whether the service is limited to one new replica, its canary.
func (s *situation) awaitsPromotion(sv *service) bool {
	a := s.analysis(sv)
	return a != nil && a.Weight > 0
}

// canaryStandsIn reports whether a replica can do without its old task before the promotion: its canary
// serves, and another replica keeps serving the old version.
func (s *situation) canaryStandsIn(st *replica, canary *task) bool {
	servesOld := func(t *task) bool { return t.staying() && t.healthy() && t.Spec != canary.Spec }
	return s.awaitsPromotion(st.service) && canary.healthy() &&
		slices.ContainsFunc(st.service.replicas, func(other *replica) bool { return other.any(servesOld) })
}

// advanceCanary starts a canary's clock when it begins to serve, and promotes it when its time is
// up. If the canary is interrupted, its successor gets the full duration.
func (s *step) advanceCanary(sv *service, a *swarm.Analysis, tasks []*task) {
	if a.Weight == 0 {
		return
	}
	serving := slices.ContainsFunc(tasks, func(t *task) bool {
		return t.holding() && t.healthy() && !t.Reloads() && (!shadowed(sv, t) || slices.Contains(a.Admitted, t.ID))
	})
	continues := sv.policy().OnFailure == swarm.FailureContinue
	switch {
	case len(sv.replicas) == 0 || !s.hasOldVersion(sv) && !s.restartsOldVersion(sv):
		a.Weight = 0
		s.happened("rollout", nil, "the canary of "+sv.name+" was skipped: no replica of the old version is running")
		return
	case continues && slices.ContainsFunc(sv.replicas, func(st *replica) bool { return s.tolerated(st) != nil }):
		a.Weight = 0
		s.happened("rollout", nil, "the canary of "+sv.name+" failed, and failure_action: continue ended it")
		return
	case !serving, s.view.Recovery.Active:
		a.Since = time.Time{}
		return
	case a.Since.IsZero():
		a.Since = s.now
		s.happened("rollout", nil, "the canary of "+sv.name+" started: "+s.describeCanary(sv.want))
	}
	a.Until = a.Since.Add(sv.want.Canary.Duration)
	due := later(a.Until, s.rollout.Opened.Add(sv.policy().Monitor)) // a new leader needs the counts first
	s.ask(due)
	if (!a.Failed || continues) && !s.now.Before(due) && !s.inconclusive(sv, a, due) {
		a.Weight = 0
		s.happened("rollout", nil, "the canary of "+sv.name+" was promoted")
	}
}

// describeCanary returns, for example, "10% of requests for 5m0s".
func (s *situation) describeCanary(def *swarm.Service) string {
	if len(s.view.Settings.Routes(def.Routes)) == 0 {
		return fmt.Sprintf("one replica for %s", def.Canary.Duration)
	}
	return fmt.Sprintf("%d%% of requests for %s", def.Canary.Weight, def.Canary.Duration)
}

// planCanary marks the first of a plan's steps that updates a replica as the canary.
func (s *situation) planCanary(sv *service, steps []swarm.Step) {
	at := slices.IndexFunc(steps, func(step swarm.Step) bool { return step.Verb == swarm.Replace || step.Verb == swarm.ReloadFiles })
	if at >= 0 && sv.want.Canary.Weight > 0 && s.needsAnalysis(sv) && !slices.ContainsFunc(s.newTasks(sv), (*task).holding) {
		steps[at].Why += "; canary with " + s.describeCanary(sv.want)
	}
}
