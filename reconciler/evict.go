package reconciler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/internal/runningjobs"
	"github.com/gitswarm/gitswarm/swarm"
)

// A node that is drained, or that a service's constraints no longer admit, may
// not keep its tasks. Those that serve move: a successor starts elsewhere, and
// once it is healthy the task goes. At most as many replicas of a service move at
// a time as its update_config replaces at a time.
//
// Where order forbids two tasks in a replica, the task goes once its successor is
// prepared: see movesFirst. Where what the service holds of its nodes (host
// ports, volumes, replicas for each node) leaves no other node, it goes at
// once, and the replica waits. For lack of anything else nothing goes: the move
// waits for room.

// Why tasks that left a node are excused.
const (
	drained    = "node drained"
	unfit      = "node no longer fits"
	rebalanced = "rebalanced"
	latecomer  = "its files from git have become a volume"
)

// unwelcome says why the task's node may not keep it, or "". A task of content
// that a rollout brings or replaces may be where either of the two admits it:
// taking it from there is the rollout's.
func (s *situation) unwelcome(sv *service, t *task) string {
	node := s.node(t.Node)
	if node == nil || t.lost || !t.live() || s.view.Precopying[t.ID] {
		return ""
	}
	why := s.misplaced(sv, t, node)
	if why != "" && s.neededByJob(t) {
		return ""
	}
	return why
}

// neededByJob reports whether stopping the task would interrupt a job, which may be the task itself.
func (s *situation) neededByJob(t *task) bool {
	up := func(id swarm.NodeID) bool { node := s.node(id); return node != nil && node.State != swarm.NodeDown }
	stack := runningjobs.Stack{Accepted: s.view.Accepted, Healthy: s.view.Healthy, Tasks: s.view.Tasks, Up: up}
	_, found := stack.Needing(t.Task)
	if stack.Tasks = s.view.PreStart; !found {
		_, found = stack.Needing(t.Task)
	}
	return found
}

// misplaced is unwelcome for a task that may be stopped.
func (s *situation) misplaced(sv *service, t *task, node *swarm.Node) string {
	if node.Availability == swarm.NodeDrained {
		return drained
	}
	contents := []*swarm.Service{sv.from, sv.to}
	if s.rollout.Phase == swarm.PhaseHealthy || s.rollout.Phase == swarm.PhaseRolledBack {
		if s.view.Latecomers[t.ID] {
			return latecomer
		}
		contents = contents[:1]
	}
	known := false
	for _, def := range contents {
		if def == nil || def.Spec != t.Spec {
			continue
		}
		if Fits(def, node) {
			return ""
		}
		known = true
	}
	if known {
		return unfit
	}
	return ""
}

// same reports whether the task is what the target asks for, wherever it is.
func (s *situation) same(t *task, g target) bool {
	return g.def != nil && t.Spec == g.def.Spec && t.Generation == g.generation && t.Job == g.ends
}

// moves reports whether the task would leave its replica for one that differs from
// it by its place alone, and that it is not for a rollout to take it from there.
func (s *comparison) moves(t *task, g target) bool {
	return s.same(t, g) && (t.unwelcome != "" || t.Excused != "" || s.fits(t, g))
}

// mover returns the task of the replica that is what the target asks for, serves,
// and is only in the wrong place; or nil.
func (s *comparison) mover(st *replica, g target) *task {
	return st.newest(func(t *task) bool {
		return t.holding() && t.unwelcome != "" && t.healthy() && s.same(t, g) && !st.service.ends
	})
}

// startsFirst reports whether a new task of the replica starts beside the one
// that holds it: by its order where their contents differ, unless no node has
// room for both; by movesFirst where only the place does. A job never runs twice.
func (s *comparison) startsFirst(st *replica, g target) bool {
	switch {
	case st.service.ends:
		return false
	case st.any(func(t *task) bool { return t.holding() && !s.moves(t, g) }):
		return s.order(st, g) == swarm.StartFirst && !st.any(func(t *task) bool { return t.staying() && t.NoRoom != "" })
	}
	return s.movesFirst(st, g)
}

// movesFirst reports whether a replica that moves has two tasks for a while.
// Replicas run side by side anyway, so one more of them disturbs nobody,
// whatever the order of a rollout; a service of one replica, one whose tasks
// may end by themselves and one that has volumes must ask for it by its order.
func (s *comparison) movesFirst(st *replica, g target) bool {
	switch {
	case st.service.inQuorum:
		return false
	case s.order(st, g) == swarm.StartFirst:
		return true
	case g.def.Restart.Condition != swarm.RestartAny && g.def.Restart.Condition != "":
		return false
	default:
		return st.service.severalBegan() && !mountsVolume(g.def) && !st.hasImplicitData(g.def)
	}
}

// severalBegan reports whether the service has had tasks in more than one replica.
// A revision that asks for more replicas may have to wait before it brings them.
func (sv *service) severalBegan() bool {
	began := 0
	for _, st := range sv.replicas {
		began += number(st.occupied())
	}
	return began > 1
}

func mountsVolume(def *swarm.Service) bool {
	return slices.ContainsFunc(def.Task.Mounts, swarm.Mount.Named)
}

// hasImplicitData reports whether a task may have written to an implicit volume.
func hasImplicitData(def *swarm.Service, t swarm.Task) bool {
	return !t.Status.Started.IsZero() && !t.Status.Writes.None() && len(def.Task.ImplicitVolumes()) > 0
}

func (st *replica) hasImplicitData(def *swarm.Service) bool {
	return st.any(func(t *task) bool { return t.live() && hasImplicitData(def, t.Task) })
}

// claims reports whether the service holds something of its nodes that leaves
// a replica no other node than its own.
func claims(def *swarm.Service) bool {
	return mountsVolume(def) || len(def.Task.HostPorts) > 0 || def.MaxPerNode > 0
}

// KeepsServing reports whether a task stays on its drained node for as long as no other node can take its replica.
func KeepsServing(def *swarm.Service, t swarm.Task) bool {
	return t.Status.State == swarm.TaskHealthy && !claims(def) && !hasImplicitData(def, t)
}

// mayGo reports whether a task may go for the one that its replica moves to.
func (s *comparison) mayGo(st *replica, t, keeper *task, first bool) bool {
	switch {
	case keeper.healthy(), !first && s.ready(keeper) && keeper.Desired < swarm.DesiredRun: // else it was begun when two were allowed
		return true
	case !t.healthy() && (t.unwelcome != "" || !first):
		return true
	}
	return t.unwelcome != "" && t.unwelcome != latecomer && s.stranded(st, t, keeper)
}

// stranded reports whether a task's successor finds no node, and the replica is tied to the task's own.
func (s *comparison) stranded(st *replica, t, keeper *task) bool {
	def := cmp.Or(st.service.want, st.service.from) // after a stack's rename, no definition may match the task
	for _, other := range []*swarm.Service{st.service.to, st.service.from} {
		if other != nil && other.Spec == t.Spec {
			def = other
		}
	}
	unplaced := keeper.Node == "" && keeper.Status.Message != ""
	if keeper.DataNode == t.Node && (unplaced || st.refusedElsewhere()) {
		return true
	}
	if sv := st.service; sv.back && sv.want != nil && claims(sv.want) { // the task's own revision has failed
		return unplaced
	}
	return unplaced && def != nil && (claims(def) || hasImplicitData(def, t.Task))
}

// refusedElsewhere reports whether the replica's last task to end was refused by a node that lacks its host directories.
func (st *replica) refusedElsewhere() bool {
	last := st.newest(func(t *task) bool { return !t.live() && t.Status.Started.IsZero() || t.Status.State.Running() })
	return last != nil && last.environment() && last.DataNode != "" && last.DataNode != last.Node
}

// moveOff asks a task to go for the one that its replica moves to.
func (s *changes) moveOff(t, keeper *task) {
	why := t.unwelcome
	if why == "" {
		why = rebalanced
	}
	text := "left node " + string(t.Node) + ": " + why
	if keeper.Node == t.Node {
		text = "replaced: " + why
	} else if keeper.Node != "" {
		text = "moved from node " + string(t.Node) + " to " + string(keeper.Node) + ": " + why
	}
	t.Excused = why
	s.push(t, swarm.DesiredStop)
	s.happened("task", t.replica, text)
}

// waitsForSuccessor reports whether a task that its node may not keep stays
// until another one serves in its place. What a tolerated failure left can not
// move, and may be waited for in vain.
func (s *comparison) waitsForSuccessor(t *task) bool {
	return t.holding() && t.healthy() && !t.replica.service.ends && !s.leftover(t)
}

// evict moves a task on its way out. That its node may not keep it is no
// failure of its own.
func (s *changes) evict(t *task) {
	if !s.mayDisrupt(t) {
		return
	}
	if t.holding() && t.unwelcome != "" {
		t.Excused = t.unwelcome
		s.happened("task", t.replica, "left node "+string(t.Node)+": "+t.unwelcome)
	}
	s.push(t, swarm.DesiredStop)
}

// moving counts the service's replicas that are on their way to another node: those
// that have a successor of a task that moves, but no healthy one yet.
func (sv *service) moving() (count int) {
	for _, st := range sv.replicas {
		count += number(st.moving())
	}
	return count
}

func (st *replica) moving() bool {
	if settled := st.newest(func(t *task) bool { return t.staying() && t.healthy() }); settled != nil &&
		!st.any(func(t *task) bool { return t != settled && t.live() }) {
		return false
	}
	var last *task // the replica's youngest; one that failed waits for its turn again
	for _, t := range slices.Backward(st.tasks) {
		besides := last != nil && t.staying() && t.Spec == last.Spec && t.Generation == last.Generation
		switch {
		case t.unwelcome != "", t.Excused == drained, t.Excused == unfit, t.Excused == rebalanced, t.Excused == latecomer, besides:
			return last != nil
		case !t.Status.Healthy.IsZero() && !t.cancelled():
			return false
		}
		if last == nil && t.live() && !t.cancelled() {
			last = t
		}
	}
	return false
}

// waitsForNode reports whether the replica has stopped, and no node can take its next task.
func (st *replica) waitsForNode() bool {
	if st.refusedElsewhere() {
		return !st.any(func(t *task) bool { return t.Status.State.Running() })
	}
	return st.any((*task).live) && !st.any(func(t *task) bool { return t.live() && !t.unplaced() })
}

// cancelled reports whether the task was asked to go before it was healthy.
func (t *task) cancelled() bool {
	return t.asked() && (t.Status.Healthy.IsZero() || t.Status.Healthy.After(t.DesiredAt))
}

// waitsForTurn reports whether the replica must move, has not begun to, and has
// to wait for others of its service. Asking takes the turn. A replica whose content
// nobody brings any more moves to what last worked: no rollout gave it a turn.
func (s *changes) waitsForTurn(st *replica, g target) bool {
	mover := s.mover(st, g)
	if mover != nil && mover.unwelcome == drained && hasImplicitData(g.def, mover.Task) {
		return false // its turn would never come: the replica before it waits for the same node
	}
	moves := mover != nil || g.anywhere && st.any(func(t *task) bool { return t.unwelcome != "" && s.waitsForSuccessor(t) })
	if !moves || st.moving() {
		return false
	}
	if st.service.inQuorum {
		return s.memberWaitsToMove(st)
	}
	sv, limit := st.service, st.service.policy().Parallelism
	busy := sv.moves
	drains := st.any(func(t *task) bool { return t.unwelcome == drained })
	sharesTurns := !s.startsFirst(st, g) && !s.rollout.Phase.Ended()
	for _, other := range sv.replicas {
		switch {
		case drains && other.waitsForNode(): // its turn may last as long as its own node is drained
			busy -= number(other.moving())
		case !sharesTurns:
		case drains && s.awaitsPromotion(sv) && other.any((*task).healthy): // a canary may keep its turn for hours
			busy += number(s.begins(other))
		default:
			busy += number(s.begins(other) || s.begun(other) && s.busy(other))
		}
	}
	if limit > 0 && busy >= limit {
		return true
	}
	sv.moves++
	return false
}
