package reconciler

import (
	"maps"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// begin starts a rollout where one is due. A running one is superseded: what
// it left half done is taken over where it stands.
func (s *step) begin() {
	if s.view.Record.Frozen() {
		return
	}
	to, due := s.due()
	if !due {
		s.adopt()
		s.resumeRollback()
		return
	}

	old, reason := s.rollout, s.askedFor(to)
	if old.ID != 0 && !old.Phase.Ended() {
		old.Phase = swarm.PhaseSuperseded
		s.end(old)
		s.happened("rollout", nil, old.To.Revision.Short()+" was superseded by "+to.Revision.Short())
	}
	s.rollout = swarm.Rollout{
		ID: old.ID + 1, From: s.view.Record.Healthy, To: to,
		Phase: swarm.PhaseProgressing, Began: s.now, Opened: old.Opened, Operator: reason,
		Restarts: maps.Clone(s.view.Record.Generation), Completed: old.Completed, Verifications: inheritVerifications(old),
	}
	s.noteHandover()
	s.load()
	s.skipStepsOfRollback()
	s.countDirty(func(*service) bool { return true })
	if s.beganAny() { // taken over from the superseded one
		s.touch()
	}
	s.happened("rollout", nil, strings.TrimSuffix(to.Revision.Short()+": "+reason, ": ")+" began")
}

// askedFor says why content that is there already is rolled out once more, or
// "": it is not.
func (s *situation) askedFor(to swarm.Rendered) string {
	if to.Content != s.view.Record.Healthy.Content || to.Content != s.rollout.To.Content {
		return ""
	}
	var restarted []string
	for _, sv := range s.services {
		if sv.generation > sv.reached() {
			restarted = append(restarted, sv.name)
		}
	}
	switch {
	case len(restarted) > 0:
		return "restart of " + strings.Join(restarted, ", ")
	case s.interrupted(swarm.PhasePaused):
		return s.rollout.Operator
	}
	return "repair of drift from the desired state"
}

// due returns what to roll out now, if anything.
func (s *judgement) due() (swarm.Rendered, bool) {
	r, accepted := s.rollout, s.view.Record.Accepted
	refused := accepted.Content == "" || s.quarantined(accepted.Content)
	if r.ID == 0 || r.Phase == swarm.PhaseSuperseded || accepted.Content != r.To.Content && !refused {
		return accepted, !refused
	}
	if abandoned := !r.Phase.Ended() && s.content(r.To) == nil; abandoned && accepted.Content != "" {
		return s.view.Record.Healthy, s.view.Healthy != nil // it was replaced by content that has failed before
	}
	if r.Withdrawn && !refused && r.Phase != swarm.PhaseRollingBack {
		problem := s.view.Record.Problem // an unapproved commit must not set the one that it replaces in motion
		unapproved := problem != nil && problem.Kind == swarm.ProblemApproval
		return accepted, !s.view.Handovers.Failed && !unapproved || s.restartAsked()
	}

	switch r.Phase {
	case swarm.PhasePaused:
		if r.From.Content == r.To.Content {
			return r.To, s.restartAsked() || s.interrupted(swarm.PhasePaused) && s.recovered()
		}
		return accepted, !refused && s.waited() // `retry` lifted the quarantine
	case swarm.PhaseFailed, swarm.PhaseRolledBack:
		if s.recovering() {
			return accepted, !refused && (s.restartAsked() || s.recovered() && !s.stillFails())
		}
		if !refused {
			return accepted, s.waited() // likewise
		}
	}
	if r.Phase == swarm.PhaseHealthy || r.Phase == swarm.PhaseRolledBack {
		return s.view.Record.Healthy, s.view.Healthy != nil && s.differs()
	}
	return accepted, false
}

func (s *situation) quarantined(content swarm.Digest) bool {
	return slices.ContainsFunc(s.view.Record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == content })
}

// waited reports whether the environment was given time to change.
func (s *judgement) waited() bool {
	s.ask(s.rollout.Again)
	return s.rollout.Again.IsZero() || !s.now.Before(s.rollout.Again) && !s.stillFails()
}

// restartAsked reports whether an operator asked for a restart since the rollout
// began, that no task knows of yet.
func (s *situation) restartAsked() bool {
	return slices.ContainsFunc(s.services, func(sv *service) bool {
		return sv.generation > max(sv.reached(), s.rollout.Restarts[sv.name])
	})
}

// reached returns the highest generation among the service's tasks.
func (sv *service) reached() (highest uint64) {
	for _, st := range sv.all() {
		for _, t := range st.tasks {
			highest = max(highest, t.Generation)
		}
	}
	return highest
}

// differs reports whether a stack that has converged needs a rollout to stay
// as it is: a restart was asked for, or something else runs.
func (s *comparison) differs() bool {
	return slices.ContainsFunc(s.services, func(sv *service) bool {
		return slices.ContainsFunc(sv.replicas, func(st *replica) bool {
			return s.dirty(st) && !s.vacant(st) && s.lastOf(st, sv.goal()) == nil
		})
	})
}

// dirty reports whether the replica has not got what it must have.
func (s *comparison) dirty(st *replica) bool {
	goal := st.service.goal()
	switch {
	case s.keeper(st, goal) != nil || s.satisfied(st, goal):
		return false
	case st.service.ends:
		return !s.idle(st.service) || st.any((*task).staying)
	}
	return true
}

// vacant reports whether nothing would have to go for the replica to be filled.
func (s *situation) vacant(st *replica) bool {
	return !st.service.ends && !st.any((*task).staying)
}

// countDirty notes how many replicas of the services differ: the base of
// max_failure_ratio.
func (s *comparison) countDirty(of func(*service) bool) {
	for _, sv := range s.services {
		if !of(sv) {
			continue
		}
		count := 0
		for _, st := range sv.replicas {
			if s.dirty(st) && s.mover(st, sv.goal()) == nil {
				count++
			}
		}
		delete(s.rollout.Dirty, sv.name)
		if count > 0 {
			if s.rollout.Dirty == nil {
				s.rollout.Dirty = make(map[string]int)
			}
			s.rollout.Dirty[sv.name] = count
		}
	}
}

// adopt follows a commit that changed nothing of the content.
func (s *step) adopt() {
	accepted := s.view.Record.Accepted
	// A withdrawn rollout can resume before its commit is accepted again with variables that it does not use.
	gainsVariables := accepted.Variables != "" && accepted.Variables != s.rollout.To.Variables
	current := accepted.Revision == s.rollout.To.Revision && !gainsVariables
	if accepted.Content == "" || accepted.Content != s.rollout.To.Content || current {
		return
	}

	switch s.rollout.Phase {
	case swarm.PhaseWaiting, swarm.PhaseProgressing, swarm.PhaseRollingBack:
		s.rollout.To = accepted
	case swarm.PhaseHealthy:
		s.rollout.To = accepted
		s.decision.Healthy = &accepted
		s.happened("rollout", nil, accepted.Revision.Short()+" is healthy: no containers changed")
	}
}
