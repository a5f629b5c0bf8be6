package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// An analysis judges a service's new replicas by the HTTP requests that they fail, compared with
// the old replicas in the same period. error_rate.go has the test, and canary.go the canary.

const (
	analysisInterval = time.Second      // between two looks at the counts
	saveInterval     = 5 * time.Second  // between two log entries that only update the counts
	maxExtension     = time.Minute      // of a monitor period or canary whose counts are inconclusive
	trafficTimeout   = 15 * time.Second // an extension ends after this long without a request
)

// rollsBackOnErrors reports whether failed requests can fail the service's rollout.
func (s *situation) rollsBackOnErrors(def *swarm.Service) bool {
	return len(s.view.Settings.Routes(def.Routes)) > 0 && s.judgesResponses(def)
}

func (s *situation) judgesResponses(def *swarm.Service) bool {
	return observation.Judged(def, s.view.Settings.RollbackOnErrors)
}

// needsAnalysis reports whether the rollout replaces a version of the service that the new one
// must be compared with. A preview has too few visitors for that, and a canary would only keep them
// from the commit that they came to see. Its verification judges the responses.
func (s *situation) needsAnalysis(sv *service) bool {
	return sv.from != nil && sv.changed() && !sv.ends && len(sv.replicas) > 0 && s.view.Record.Preview == nil &&
		(sv.to.Canary.Weight > 0 || s.rollsBackOnErrors(sv.to))
}

// startAnalyses creates the analyses of a rollout that has not changed anything yet. A service that
// a newer commit leaves unchanged continues its analysis from the superseded rollout.
func (s *step) startAnalyses() {
	r, record := &s.rollout, s.view.Record
	if r.Analyses != nil || s.view.OlderManagers || !r.Touched.IsZero() && r.ID == record.Rollout.ID {
		return
	}
	previous := s.previousRollout()
	if s.isManualRollback(previous) {
		return
	}
	for _, sv := range s.services {
		if !s.needsAnalysis(sv) {
			continue
		}
		a := swarm.Analysis{Service: sv.name, Spec: sv.to.Spec, ID: uint64(s.now.UnixNano()), Weight: sv.to.Canary.Weight}
		for _, earlier := range previous.Analyses {
			if previous.Phase == swarm.PhaseSuperseded && earlier.Service == a.Service && earlier.Spec == a.Spec && !earlier.Failed {
				if a = earlier; a.Weight > 0 {
					a.Weight = sv.to.Canary.Weight
				}
			}
		}
		r.Analyses = append(r.Analyses, a)
	}
}

// previousRollout returns the last rollout that has ended, or the zero value.
func (s *step) previousRollout() swarm.Ended {
	switch {
	case s.decision.Ended != nil:
		return *s.decision.Ended
	case len(s.view.Record.History) > 0:
		return s.view.Record.History[0]
	}
	return swarm.Ended{}
}

// isManualRollback reports whether the rollout returns to an earlier revision because an operator
// has run `gitswarm rollback` since the previous rollout began.
func (s *situation) isManualRollback(previous swarm.Ended) bool {
	requested := func(q swarm.Quarantined) bool {
		return q.IsManual() && q.At.After(previous.Began)
	}
	earlier := func(e swarm.Ended) bool { return e.To.Revision == s.rollout.To.Revision }
	return slices.ContainsFunc(s.view.Record.Quarantine, requested) && slices.ContainsFunc(s.view.Record.History, earlier)
}

// analysis returns the analysis of a service that is being updated, or nil.
func (s *situation) analysis(sv *service) *swarm.Analysis {
	at := slices.IndexFunc(s.rollout.Analyses, func(a swarm.Analysis) bool { return a.Service == sv.name })
	if at < 0 || sv.back || sv.want == nil || s.rollout.Phase.Ended() {
		return nil
	}
	return &s.rollout.Analyses[at]
}

// traffic returns the latest counts of an analysis, which may be newer than the stored ones.
func (s *situation) traffic(a *swarm.Analysis) swarm.Traffic {
	if latest, ok := s.view.Traffic[a.Service]; ok && latest.Analysis == a.ID && !a.Failed {
		return latest.Traffic
	}
	return a.Traffic
}

// saveTraffic stores the latest counts in the analysis.
func (s *situation) saveTraffic(a *swarm.Analysis) {
	if latest := s.traffic(a); latest != a.Traffic {
		a.Traffic, a.Updated = latest, s.now
	}
}

// analyze advances the analyses and canaries of all services.
func (s *step) analyze() {
	for i := range s.rollout.Analyses {
		a := &s.rollout.Analyses[i]
		sv := s.service(a.Service)
		if sv == nil || s.analysis(sv) == nil {
			a.Since = time.Time{} // a canary that rolls back keeps its weight, but cannot be promoted
			continue
		}
		tasks := s.newTasks(sv)
		s.restartAfterLoss(a, tasks)
		s.admit(sv, a, tasks)
		// Until a node is declared down, its failure looks like that of the tasks on it.
		reachable := !slices.ContainsFunc(tasks, func(t *task) bool { return t.live() && s.view.Unreachable[t.Node] })
		failed := reachable && s.rollsBackOnErrors(sv.want) && significantlyWorse(s.traffic(a))
		if failed || s.now.Sub(a.Updated) >= saveInterval {
			s.saveTraffic(a)
		}
		a.Failed = a.Failed || failed
		s.advanceCanary(sv, a, tasks)
		if len(sv.want.Routes) > 0 && slices.ContainsFunc(tasks, (*task).healthy) {
			s.ask(s.now.Add(analysisInterval))
		}
	}
}

// newTasks returns the tasks of the service's new version, including those that have ended.
func (s *situation) newTasks(sv *service) (tasks []*task) {
	for _, st := range sv.all() {
		for _, t := range st.tasks {
			if t.Spec == sv.want.Spec {
				tasks = append(tasks, t)
			}
		}
	}
	return tasks
}

// restartAfterLoss discards the counts when a new task is lost, because they include the requests
// that failed with its node.
func (s *situation) restartAfterLoss(a *swarm.Analysis, tasks []*task) {
	lost := 0
	for _, t := range tasks {
		lost += number(t.lost && t.Status.State.Live())
	}
	if lost > a.Lost && !a.Failed {
		a.ID, a.Traffic = a.ID+1, swarm.Traffic{}
	}
	a.Lost = lost
}

// shadowed reports whether a new task gets no connections because it has no health check, or closed
// ports, and the task that it replaces still serves.
func shadowed(sv *service, t *task) bool {
	return (sv.want.Task.Health == nil || !t.Status.Closed.None()) &&
		t.replica.any(func(old *task) bool { return old.Spec != t.Spec && old.holding() && old.healthy() })
}

// admit lets the proxies use shadowed tasks after one monitor period, which is their time to warm
// up. A service without requests is not admitted, so that it needs no second period.
func (s *judgement) admit(sv *service, a *swarm.Analysis, tasks []*task) {
	var admitted []swarm.TaskID
	for _, t := range tasks {
		wanted := a.Weight > 0 || s.traffic(a) != swarm.Traffic{}
		if t.holding() && t.healthy() && (slices.Contains(a.Admitted, t.ID) || wanted && shadowed(sv, t) && s.passedMonitor(sv, t)) {
			admitted = append(admitted, t.ID)
		}
	}
	slices.Sort(admitted)
	a.Admitted = admitted
}

// inconclusive reports whether a period that ended at until must be extended: the new version looks
// worse, and more requests can show whether that is chance.
func (s *judgement) inconclusive(sv *service, a *swarm.Analysis, until time.Time) bool {
	traffic := s.traffic(a)
	active := traffic != a.Traffic || s.now.Sub(a.Updated) < trafficTimeout
	return active && !a.Failed && s.now.Before(until.Add(maxExtension)) && worseBy(traffic, suspiciousDifference) &&
		s.rollsBackOnErrors(sv.want) && s.hasOldVersion(sv)
}

// hasOldVersion reports whether a replica still runs, or is restarting, an earlier version.
func (s *comparison) hasOldVersion(sv *service) bool {
	return slices.ContainsFunc(sv.all(), func(st *replica) bool {
		return st.any(func(t *task) bool { return t.holding() && t.Spec != sv.want.Spec }) || s.recoversOldVersion(st) ||
			!s.begun(st) && s.hasOwn(st) && s.current(st).Spec != sv.want.Spec
	})
}

// failedAnalysis returns the failure of a service whose new version is significantly worse, or nil.
func (s *situation) failedAnalysis(sv *service) *failure {
	a := s.analysis(sv)
	if a == nil || !a.Failed {
		return nil
	}
	f := &failure{replica: &replica{service: sv}, at: a.Updated, why: sv.name + ": " + a.Traffic.String() + " on the old version"}
	if tasks := s.newTasks(sv); len(tasks) > 0 {
		f.replica = tasks[0].replica
	}
	return f
}
