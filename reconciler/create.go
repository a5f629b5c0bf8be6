package reconciler

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// create gives the replica a new task.
func (s *changes) create(st *replica, g target, notBefore time.Time) {
	t := swarm.Task{
		Service: swarm.NewServiceID(s.view.Record.Name, st.service.name), Slot: st.slot, Node: st.node,
		Spec: g.def.Spec, Generation: g.generation, Job: g.ends, Exclusive: exclusive(g.def), DataPaths: g.def.DataPaths(),
		NotBefore: notBefore, Created: s.now, DesiredAt: s.now, Desired: swarm.DesiredPrepare,
		Status: swarm.TaskStatus{State: swarm.TaskNew, Since: s.now},
	}
	t.ID = s.newID(st)
	if _, alone := g.def.WritesImplicitVolumeAlone(); alone {
		t.ExclusiveLineage = s.order(st, g) != swarm.StartFirst
	}
	t.Revision, t.Rollout = s.origin(st, g)
	holder, why := s.noRoomBeside(st, g)
	if t.NoRoom = why; why != "" {
		s.waitForPlace(st, why)
	}
	if last := cmp.Or(holder, s.before(st, g)); last != nil {
		t.Replaces = last.ID
	}
	if last := s.lastOf(st, g); last != nil {
		if t.Restarts = last.Restarts; byItself(last) {
			t.Restarts++
		}
	}
	for _, other := range st.tasks { // an earlier leader's clock may have been ahead
		t.Created = later(t.Created, other.Created.Add(1))
	}

	first := s.startsFirst(st, g) && t.NoRoom == ""
	crowded := st.any(func(t *task) bool { return t.live() && (!first || !t.holding()) })
	migrated := s.pendingStep(st, g.def, &t) == nil && !s.awaitsMigration(st.service)
	if !crowded && migrated && !s.mayOverlapWriter(st, g, t.Node) && !s.now.Before(notBefore) {
		t.Desired, t.Touched = swarm.DesiredRun, s.now
		if t.Rollout != 0 {
			s.touch()
		}
	}
	s.ask(notBefore)
	s.decision.Create = append(s.decision.Create, t)
}

// begins reports whether the rollout gives the replica a new task in this very step.
func (s *changes) begins(st *replica) bool {
	return slices.ContainsFunc(s.decision.Create, func(t swarm.Task) bool {
		return t.Rollout != 0 && t.Service.Name() == st.service.name && t.Slot == st.slot && (st.node == "" || t.Node == st.node)
	})
}

// before returns the task that a new one takes the replica of: the one that moves,
// else the last; nil where there was none.
func (s *comparison) before(st *replica, g target) *task {
	if moves := st.newest(func(t *task) bool { return t.holding() && s.moves(t, g) }); moves != nil {
		return moves
	}
	return st.newest(func(*task) bool { return true })
}

// origin says which commit and which rollout a new task comes from: those of
// the task that it restarts or moves, else those of the rollout that runs.
func (s *comparison) origin(st *replica, g target) (swarm.Revision, uint64) {
	r := s.rollout
	if g.byOperator {
		return r.From.Revision, 0
	}
	last := st.newest(func(t *task) bool { return t.live() && !t.asked() && s.moves(t, g) })
	if last == nil {
		last = s.lastOf(st, g)
	}
	if last != nil && !last.asked() {
		if s.isNew(st.service, last) || s.brings(st.service, g) {
			return last.Revision, r.ID
		}
		return last.Revision, 0
	}
	revision := r.To.Revision
	if st.service.back || r.Phase == swarm.PhaseRolledBack || g.def == st.service.from && st.service.want != st.service.from {
		revision = r.From.Revision
	}
	if r.Phase.Ended() {
		return revision, 0
	}
	return revision, r.ID
}

// brings reports whether the target is what the rollout changes the service to:
// then every new task of it must prove itself, whatever it follows.
func (s *situation) brings(sv *service, g target) bool {
	return !s.rollout.Phase.Ended() && !sv.back && sv.changed() && g.def.Spec == sv.to.Spec
}

// newID names a new task of the replica. Chance makes it unlike any before it.
func (s *changes) newID(st *replica) swarm.TaskID {
	return s.uniqueID(string(s.view.Record.Name)+"/"+swarm.SlotName(st.service.name, st.slot)+".", st)
}

func (s *changes) uniqueID(prefix string, st *replica) swarm.TaskID {
	for {
		s.created++
		seed := fmt.Sprintf("%d|%s|%d|%s|%d", s.view.Chance, st.service.name, st.slot, st.node, s.created)
		sum := sha256.Sum256([]byte(seed))
		text := new(big.Int).SetUint64(binary.BigEndian.Uint64(sum[:])).Text(36)
		id := swarm.TaskID(prefix + (strings.Repeat("0", 8) + text)[len(text):][:8])
		if !s.known[id] {
			s.known[id] = true
			return id
		}
	}
}
