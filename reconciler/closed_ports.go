package reconciler

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Nodes report the ports on which a container does not listen. A rollout waits for those, even if the health
// check passes, and fails if they stay closed.

const (
	// startupFactor times the startup of a replica's last version is not yet suspicious.
	startupFactor = 3

	// portReportDelay is how long a node gets to report that a running container lacks a newly published port.
	portReportDelay = 3 * time.Second
)

// leadsTo reports whether a service sends clients to a port of its containers.
func leadsTo(def *swarm.Service, port uint16) bool { return slices.Contains(def.ClientPorts(), port) }

// closedPorts returns the closed ports of a task that the rollout waits for. Those that the healthy revision
// did not open either are not its fault.
func closedPorts(sv *service, t *task) swarm.ClosedPorts {
	if t.Status.Closed.None() || sv.want == nil {
		return swarm.ClosedPorts{}
	}
	predates := func(port uint16) bool {
		lacked := func(old *task) bool {
			return old.Spec == sv.from.Spec && !old.Status.Healthy.IsZero() && old.Status.Closed.Has(port)
		}
		return sv.from != nil && leadsTo(sv.from, port) && slices.ContainsFunc(sv.all(), func(st *replica) bool { return st.any(lacked) })
	}
	return t.Status.Closed.Without(func(port uint16) bool {
		if t.healthy() {
			return !leadsTo(sv.want, port) || predates(port)
		}
		return !leadsTo(sv.want, port) && !slices.Contains(sv.want.Exposed.Ports(), port)
	})
}

// withClosedPorts returns the replica's task whose ports the rollout waits for, or nil.
func (s *situation) withClosedPorts(st *replica) *task {
	sv := st.service
	return st.newest(func(t *task) bool {
		if t.Status.Closed.None() || !t.holding() || st.late || !s.same(t, sv.goal()) {
			return false
		}
		return (t.healthy() || s.isNew(sv, t)) && !closedPorts(sv, t).None()
	})
}

// awaitsPorts reports whether a replica's ports keep the rollout from ending.
func (s *judgement) awaitsPorts(st *replica) bool {
	return s.withClosedPorts(st) != nil && s.tolerated(st) == nil
}

// awaitsPortReports reports whether the rollout has only just published a port of containers that it keeps.
func (s *judgement) awaitsPortReports() bool {
	publishes := func(sv *service) bool {
		if sv.from == nil || sv.to == nil || sv.back || sv.changed() || len(sv.replicas) == 0 {
			return false
		}
		return slices.ContainsFunc(sv.to.Ports, func(p swarm.Port) bool { return p.Protocol != swarm.UDP && !leadsTo(sv.from, p.Target) })
	}
	if !slices.ContainsFunc(s.services, publishes) {
		return false
	}
	due := s.since(cmp.Or(s.rollout.Touched, s.now)).Add(portReportDelay)
	s.ask(due)
	return s.now.Before(due)
}

// portFailure returns the failure of a replica whose ports have stayed closed for too long, or nil.
func (s *judgement) portFailure(st *replica) *failure {
	t := s.withClosedPorts(st)
	if t == nil {
		return nil
	}
	closed := closedPorts(st.service, t)
	allowed := s.listenTimeout(t, closed)
	due := s.deadlineFrom(later(t.Status.Started, s.rollout.Began)).Add(allowed)
	if s.ask(due); s.now.Before(due) {
		return nil
	}
	why := fmt.Sprintf("%s %s after %s; correct the port, or remove it if it is unused", st.name(), closed, allowed)
	if closed.Loopback != "" {
		why = fmt.Sprintf("%s %s; make it listen on 0.0.0.0", st.name(), closed)
	}
	return &failure{replica: st, at: due, why: why}
}

// listenTimeout returns how long a task has to open its ports.
func (s *situation) listenTimeout(t *task, closed swarm.ClosedPorts) time.Duration {
	sv := t.replica.service
	mayMigrate := sv.from != nil && mountsVolume(sv.want) // with a temporary server that only it can reach
	var allowed time.Duration
	switch {
	case isDatabase(sv.want) && !t.healthy(), sv.back:
		return deadline(sv)
	case closed.Loopback != "" && !mayMigrate, !sv.changed() && t.healthy():
		allowed = defaultWarmUp
	case !sv.changed():
		return deadline(sv)
	case t.healthy(): // it has started, and only lacks a further port
		allowed = unavailableWarmUp
	default:
		allowed = s.warmUp(sv, true)
	}
	if last := t.replica.newest(func(old *task) bool { return old != t && !old.Status.Healthy.IsZero() }); last != nil {
		startup := last.Status.Healthy.Sub(cmp.Or(last.Status.Started, last.Status.Healthy))
		allowed = max(allowed, (startupFactor * startup).Round(time.Second))
	}
	return min(max(allowed, sv.policy().Monitor), deadline(sv))
}

// portWait describes a port that the rollout waits for, or returns "".
func (s *judgement) portWait() string {
	for _, sv := range s.services {
		for _, st := range sv.replicas {
			if s.awaitsPorts(st) {
				return st.name() + " " + closedPorts(sv, s.withClosedPorts(st)).String()
			}
		}
	}
	return ""
}
