package reconciler

import (
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// group returns the rollback group of a service.
func group(sv *service) string {
	switch {
	case sv.to != nil:
		return sv.to.RollbackGroup
	case sv.from != nil:
		return sv.from.RollbackGroup
	}
	return ""
}

// goesBack reports whether the service is among those that roll back.
func (s *situation) goesBack(sv *service) bool {
	return !s.staysUpgraded(sv) && (s.rollout.Groups == nil || slices.Contains(s.rollout.Groups, group(sv)))
}

// groups returns the stack's rollback groups, sorted.
func (s *situation) groups() []string {
	groups := make(map[string]bool)
	for _, sv := range s.services {
		if sv.to != nil || sv.from != nil {
			groups[group(sv)] = true
		}
	}
	return slices.Sorted(maps.Keys(groups))
}

// fail does what the failing service's policy says.
func (s *step) fail(f *failure) {
	sv, r := f.replica.service, &s.rollout
	r.Why, r.FailedBy = f.why, f.replica.name()
	if !sv.back {
		s.happened("rollout", nil, r.To.Revision.Short()+" failed: "+f.why)
	}

	switch {
	case sv.back:
		r.Why = "rollback failed: " + f.why
		f.environment = false // the failed revision is not retried automatically
		s.endAsFailed(f)
		s.interrupt()
	case r.From.Content == r.To.Content:
		s.pause(f)
		s.interrupt()
	case sv.policy().OnFailure == swarm.FailurePause:
		s.pause(f)
	case s.staysUpgraded(sv):
		r.Why += "; not rolled back: the data of " + sv.name + " was upgraded, and the old version cannot read it"
		f.environment = false
		s.pause(f)
	case s.view.Healthy == nil:
		s.failFirstDeployment(f)
	default:
		s.startRollback(f)
	}
}

// quarantine refuses the rollout's content from now on, unless the environment alone
// is to blame: then it is tried again later. What was healthy before is never
// refused.
func (s *step) quarantine(environment bool) {
	r := &s.rollout
	r.Again = time.Time{}
	switch {
	case r.From.Content == r.To.Content, r.Withdrawn:
	case environment:
		r.Again = s.now.Add(environmentWait)
	default:
		s.decision.Quarantine = &swarm.Quarantined{Content: r.To.Content, Revision: r.To.Revision, Why: r.Why, At: s.now}
	}
}

// pause stops where the rollout is, until a person or a commit goes on.
func (s *step) pause(f *failure) {
	s.quarantine(f.environment)
	s.rollout.Phase = swarm.PhasePaused
	s.happened("rollout", nil, s.rollout.To.Revision.Short()+" was paused: "+s.rollout.Why)
}

// endAsFailed ends the rollout as failed. What runs is left running.
func (s *step) endAsFailed(f *failure) {
	s.quarantine(f.environment)
	s.finish(swarm.PhaseFailed)
	s.happened("rollout", nil, s.rollout.To.Revision.Short()+" was marked as failed: "+s.rollout.Why)
}

// startRollback sends the failing service's group back to the healthy content.
func (s *step) startRollback(f *failure) {
	r := &s.rollout
	turned := map[string]bool{group(f.replica.service): true}
	for _, name := range r.Groups {
		turned[name] = true
	}
	for _, sv := range f.suspects {
		turned[group(sv)] = true
	}
	s.involve(turned)
	if job := s.hardToUndo(turned); job != "" {
		r.Why += "; not rolled back: " + job + " has completed and is not marked x-gitswarm.reversible"
		s.pause(f)
		return
	}
	if gone := s.cannotReturn(); gone != nil && f.requests {
		r.Why += "; not rolled back: " + gone.name + " was removed, and may not get its data back"
		s.pause(f)
		return
	}

	r.Why += s.upgradedNote()

	// Again, while it is set, says that the environment alone was to blame.
	if first := r.Turned.IsZero(); first && f.environment {
		r.Again = s.now.Add(environmentWait)
	} else if !f.environment {
		r.Again = time.Time{}
	}
	if r.Turned.IsZero() {
		r.Turned = s.now
	}
	before := slices.Clone(r.Groups)
	r.Phase, r.Groups = swarm.PhaseRollingBack, slices.Sorted(maps.Keys(turned))
	if len(turned) == len(s.groups()) {
		r.Groups = nil
	}

	s.load()
	s.countDirty(func(sv *service) bool { return sv.back && !slices.Contains(before, group(sv)) })
	s.happened("rollout", nil, r.To.Revision.Short()+" started rolling back to "+r.From.Revision.Short())
}

// involve adds the groups whose services still wait for a service that goes
// back.
func (s *comparison) involve(turned map[string]bool) {
	for range s.services {
		for _, sv := range s.services {
			if turned[group(sv)] || sv.want == nil || !slices.ContainsFunc(sv.replicas, s.dirty) {
				continue
			}
			other, _ := s.unmet(sv, func(_, _ *service) bool { return false })
			if other != nil && turned[group(other)] {
				turned[group(sv)] = true
			}
		}
	}
}

// rollBack takes the stack one step back: what depends on others first,
// services that the revision added last. Groups that do not go back go on.
func (s *step) rollBack() {
	s.analyze()
	s.verify()
	if f := s.judge(); f != nil {
		s.fail(f)
		return
	}
	for _, sv := range s.services {
		s.roll(sv, s.blocked(sv))
	}
	if s.cleared() {
		s.wentBack()
	}
}

// wentBack ends the rollback: the stack has converged on what was healthy.
func (s *step) wentBack() {
	s.blameEnvironment()
	if !s.finish(swarm.PhaseRolledBack) {
		return
	}
	s.quarantine(!s.rollout.Again.IsZero())
	r := s.rollout
	partial := r.Groups != nil || slices.ContainsFunc(s.services, s.staysUpgraded)
	if partial && s.view.Healthy != nil && s.content(r.To) != nil {
		s.decision.Settle = s.mixed()
		s.decision.Healthy = &swarm.Rendered{
			Revision: r.From.Revision, Author: r.From.Author, Subject: r.From.Subject, Committed: r.From.Committed,
			Variables: r.From.Variables,
		}
	}
	s.happened("rollout", nil, r.To.Revision.Short()+" was rolled back to "+r.From.Revision.Short()+": "+r.Why)
}

// mixed is the content that runs after some groups went back: their services
// as they were, the others as the revision has them.
func (s *situation) mixed() *swarm.Stack {
	from, to := s.view.Healthy, s.content(s.rollout.To)
	mixed := swarm.Stack{Name: to.Name, Was: to.Was}
	for _, sv := range s.services {
		if sv.want != nil {
			mixed.Services = append(mixed.Services, *sv.want)
			for _, step := range s.stepsOf(sv.want) {
				mixed.Services = append(mixed.Services, *step)
			}
		}
	}
	slices.SortFunc(mixed.Services, func(a, b swarm.Service) int { return strings.Compare(a.Name, b.Name) })
	mixed.Networks = union(to.Networks, from.Networks, func(n swarm.Network) string { return n.Name })
	mixed.Volumes = union(to.Volumes, from.Volumes, func(v swarm.Volume) string { return v.Name })
	return &mixed
}

// union returns a and what only b has, by name.
func union[T any](a, b []T, name func(T) string) []T {
	both := slices.Clone(a)
	for _, item := range b {
		if !slices.ContainsFunc(a, func(other T) bool { return name(other) == name(item) }) {
			both = append(both, item)
		}
	}
	slices.SortFunc(both, func(a, b T) int { return strings.Compare(name(a), name(b)) })
	return both
}
