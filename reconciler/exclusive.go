package reconciler

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/swarm"
)

// A task's desired state only moves forward: once the task has been told to run, it cannot return
// to the prepared state. If another container might still be writing to the task's data, the task
// therefore stays prepared until that is ruled out. Nodes enforce the same rule; see
// swarm.Task.Exclusive.

// exclusive reports whether a task of the service must be the only writer of its data.
func exclusive(def *swarm.Service) bool { return singlewriter.Required(def) }

// mayOverlapWriter reports whether a new task could start on the given node while another container
// is still writing to the same data. An empty node ID means any node.
func (s *judgement) mayOverlapWriter(st *replica, g target, node swarm.NodeID) bool {
	stopping := func(t *task) bool { return !s.overdue(t.replica, t) }
	if s.stepWrites(st) || slices.ContainsFunc(s.directoryWriters(st.service, g), stopping) {
		return true
	}
	if hasVolume := mountsVolume(g.def) || st.hasImplicitData(g.def); !exclusive(g.def) && (!hasVolume || s.order(st, g) == swarm.StartFirst) {
		return slices.ContainsFunc(s.formerWorkers(st.service, g.def), func(former *replica) bool {
			return former.any(func(t *task) bool { return t.live() && stopping(t) })
		})
	}
	// A lost task may still be running, and its node may come back.
	everywhere := node == "" || slices.ContainsFunc(dbserver.FilesOf("", g.def), dbserver.Files.Remote)
	mayReturn := func(t *task) bool {
		return t.lost && t.Status.State.Live() && s.node(t.Node) != nil && (everywhere || node == t.Node)
	}
	return st.any(mayReturn) || slices.ContainsFunc(s.formerWriters(st, g), func(former *replica) bool {
		return former.any(func(t *task) bool { return t.live() && !s.overdue(former, t) || mayReturn(t) })
	})
}

// formerWriters returns the replicas of removed services whose data a replica takes over. This
// happens, for example, when a database service is renamed and keeps its volume. A renamed worker counts too.
func (s *situation) formerWriters(successor *replica, g target) (former []*replica) {
	sv := successor.service
	if former = s.formerWorkers(sv, g.def); !exclusive(g.def) {
		return former
	}
	own := sv.leftBehind(sv)
	for _, other := range s.services {
		if other == sv || other.want != nil {
			continue
		}
		def := sv.leftBehind(other)
		takesOver := def != nil && exclusive(def) && s.writeSameData(def, g.def) && (own == nil || !s.writeSameData(def, own))
		takesOver = takesOver || def != nil && s.seededVolume(g.def, def, nil) != ""
		superseded := func(t *task) bool {
			writes := t.Exclusive && t.Status.State.Live() && (def == nil || t.Spec != def.Spec)
			spec := s.view.Specs[t.Spec]
			if !writes || spec == nil { // if its mounts are not known, it must go in any case
				return writes
			}
			return s.writeSameData(&swarm.Service{Task: spec.WithImplicitVolumes(t.Implicit)}, g.def)
		}
		bySlot := def != nil && singlewriter.PerReplica(def) && singlewriter.PerReplica(g.def)
		for _, st := range other.extra {
			hasOwnSuccessor := bySlot && slices.ContainsFunc(sv.replicas, func(r *replica) bool { return r != successor && r.slot == st.slot })
			if takesOver && !hasOwnSuccessor || st.any(superseded) {
				former = append(former, st)
			}
		}
	}
	return former
}

// hasMadeWay reports whether a removed replica is empty, and the task that takes over its data is ready.
// A replacement, as for a drain, would be stopped again at once.
func (s *judgement) hasMadeWay(former *replica) bool {
	if former.service.want != nil || former.any((*task).staying) {
		return false
	}
	takesOver := func(st *replica) bool {
		goal := st.service.goal()
		keeper := s.keeper(st, goal)
		return keeper != nil && s.ready(keeper) && s.withinBudget(st) && slices.Contains(s.formerWriters(st, goal), former)
	}
	return slices.ContainsFunc(s.services, func(sv *service) bool { return slices.ContainsFunc(sv.replicas, takesOver) })
}

// writeSameData compares by volume IDs, because a stack can also mount its own volume as an external one.
func (s *situation) writeSameData(a, b *swarm.Service) bool {
	stack := s.view.Record.Name
	if _, sameDatabase := dbserver.Common(dbserver.FilesOf(stack, a), dbserver.FilesOf(stack, b)); sameDatabase { // also on a share
		return true
	}
	return slices.ContainsFunc(a.Task.Mounts, func(m swarm.Mount) bool {
		data := m.WrittenData(stack)
		return data != "" && slices.ContainsFunc(b.Task.Mounts, func(other swarm.Mount) bool { return other.WrittenData(stack) == data })
	})
}

// stopFormerWriters stops what formerWriters and directoryWriters return before a new task starts writing
// to their data. This is an exception to the rules that removals come last, and that replicas take turns.
func (s *changes) stopFormerWriters(st *replica, g target, keeper *task) {
	if keeper.Desired >= swarm.DesiredRun || !s.ready(keeper) || !s.withinBudget(st) {
		return
	}
	for _, t := range s.directoryWriters(st.service, g) {
		if !t.Job { // a job runs to completion
			s.touch()
			s.forceOut(t, swarm.DesiredStop) // members that share a directory cannot stop in turn
		}
	}
	for _, former := range s.formerWriters(st, g) {
		if former.any((*task).live) {
			s.touch()
			s.discardNow(former)
		}
	}
}
