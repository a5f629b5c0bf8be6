package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Handovers is what a stack must wait for because domains, network aliases or published ports move between
// services. Package placement finds and moves them. The reconciler only keeps their givers running.
type Handovers struct {
	swarm.Handover                     // with another stack; until it is over, the rollout removes nothing
	Postpones      bool                // the rollout does not even begin until then
	Receivers      map[string][]string // within the stack, by giver
	Displaced      []string            // services of a removed stack that stop first, because another stack takes their data

	// Gives lists the services from which another stack takes a claim. If this stack has to go first, there is no
	// wait, but they still serve their claims until then.
	Gives []string

	// Takes means that the stack has yet to get a claim that another service has, or shares with it.
	Takes bool

	// Givers has, for a service that takes a domain from another stack, a healthy task that serves the domain so far.
	Givers map[string]swarm.TaskID

	// SwitchesData means that the rollout gives a writer other data. Once it has rolled back, only a retry
	// repeats it, because that asks about the rows that were written meanwhile.
	SwitchesData bool
}

// Proven returns the services whose replicas have all passed their monitor period, and whose routes respond.
func Proven(view View, now time.Time) map[string]bool {
	s, proven := newStep(view, now), make(map[string]bool)
	s.verify()
	for _, sv := range s.services {
		proven[sv.name] = sv.want != nil && s.isProven(sv) && s.failedVerification(sv) == nil
	}
	return proven
}

func (s *judgement) isProven(sv *service) bool { return s.allDone(sv) && !s.isUnverified(sv) }

func (s *judgement) allDone(sv *service) bool {
	return !slices.ContainsFunc(sv.replicas, func(st *replica) bool {
		done, _ := s.done(st)
		return !done && !st.late
	})
}

// noteHandover stores the wait for another stack, which reads it from the record.
func (s *step) noteHandover() {
	s.rollout.Handover = s.view.Handovers.Handover
	s.rollout.Handover.Ready = s.awaitsPeer() && s.view.Record.Removing
}

func (s *situation) awaitsPeer() bool { return s.view.Handovers.Peer != "" }

// holdForPeer takes the place of cleared while another stack is awaited. It returns why the rollout
// cannot end, if that stack is the only reason.
func (s *step) holdForPeer() string {
	if s.rollout.Handover.Ready = s.settled() && len(s.unverified) == 0; !s.rollout.Handover.Ready {
		s.cleared() // may have to make room
		return ""
	}
	s.touch() // its endpoints must be those of the new revision, even if no container changed
	for _, sv := range s.services {
		s.leaveRest(sv)
	}
	return s.view.Handovers.Why
}

// isReceiver reports whether a service has yet to take something over from another one of its stack.
func (s *situation) isReceiver(sv *service) bool {
	for _, receivers := range s.view.Handovers.Receivers {
		if slices.Contains(receivers, sv.name) {
			return true
		}
	}
	return false
}

// awaitsReceiver reports which service of the stack must be proven before sv is updated, or "". It does
// not wait for a receiver that may in turn be waiting for a giver, or for room.
func (s *judgement) awaitsReceiver(sv *service) string {
	receivers := s.view.Handovers.Receivers
	gives := func(other *service) bool { return len(receivers[other.name]) > 0 }
	lacksRoom := func(st *replica) bool { return st.any((*task).unplaced) }
	mayWait := func(other *service) bool { return gives(other) || slices.ContainsFunc(other.replicas, lacksRoom) }
	for _, name := range receivers[sv.name] {
		receiver := s.service(name)
		if receiver != nil && !s.isProven(receiver) && !slices.ContainsFunc(s.withDependencies(receiver), mayWait) {
			return sv.name + " is waiting for " + name + " to take over its traffic"
		}
	}
	return ""
}

// withDependencies returns a service and all that it depends on, directly or not.
func (s *situation) withDependencies(sv *service) []*service {
	all := []*service{sv}
	for i := 0; i < len(all); i++ {
		for _, dependency := range s.dependencies(s.content(s.rollout.To))[all[i].name] {
			if other := s.service(dependency.Service); other != nil && !slices.Contains(all, other) {
				all = append(all, other)
			}
		}
	}
	return all
}

// mustGiveBack reports whether the leader has quarantined the rollout's content so that a giver can return.
func (s *situation) mustGiveBack() bool {
	to := s.rollout.To.Content
	return s.view.Record.Joint.Withdrawn && to != s.view.Record.Healthy.Content && s.quarantined(to)
}

// abort fails a rollout although none of its replicas has failed. It returns false if that takes another step.
func (s *step) abort(why string) bool {
	r, groups := &s.rollout, make(map[string]bool)
	for _, name := range s.groups() {
		groups[name] = true
	}
	switch r.Why = why; {
	case s.view.Healthy == nil:
		if !s.finish(swarm.PhaseFailed) {
			return false
		}
	case s.hardToUndo(groups) != "":
		r.Phase = swarm.PhasePaused
	default:
		r.Phase, r.Turned = swarm.PhaseRollingBack, s.now
		s.load()
		s.countDirty(func(*service) bool { return true })
	}
	s.happened("rollout", nil, r.To.Revision.Short()+" failed: "+why)
	return true
}
