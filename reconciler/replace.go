package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// tend moves one replica a step towards its target. With fresh, a replica that holds
// nothing, or something else, gets a new task; without, only what ended there
// is restarted.
func (s *changes) tend(st *replica, g target, fresh bool) {
	for _, t := range st.tasks {
		if t.obsolete() {
			s.push(t, swarm.DesiredStop)
		}
	}
	if g.def == nil {
		s.pushGoers(st)
		return
	}
	if other := s.fittingInstead(st.service, g.def); other != nil {
		g.def, fresh = other, true
	}
	if s.tendAroundRestore(st, g) {
		return
	}
	s.thin(st, g)
	if keeper := s.keeper(st, g); keeper != nil {
		if _, why := s.noRoomBeside(st, g); why != "" {
			s.create(st, g, keeper.NotBefore)
			return
		}
		s.exchange(st, g, keeper)
		return
	}
	if s.satisfied(st, g) || s.restsAfter(st, g, fresh) {
		s.pushAll(st)
		return
	}
	if t := s.reloadable(st, g); t != nil {
		if s.mayDisrupt(t) {
			s.reload(st, t, g)
		}
		return
	}
	s.cancel(st, g)
	s.fill(st, g, fresh)
}

// thin leaves a replica one of the tasks that serve it and that the target has yet to
// replace: the oldest, which has proved itself. A younger one had begun to replace it
// when a newer commit or a restart came, or while its node was drained or away.
func (s *changes) thin(st *replica, g target) {
	serves := func(t *task) bool { return t.staying() && t.healthy() && !s.same(t, g) }
	if first := slices.IndexFunc(st.tasks, serves); first >= 0 {
		for _, t := range st.tasks[first+1:] {
			if serves(t) {
				s.push(t, swarm.DesiredStop)
			}
		}
	}
}

// keeper returns the task of the replica that is, or is on the way to, what the
// target asks for; nil if there is none. Of two equal ones it is the one that
// is healthy, or, where the replica moves, the one that it moves to.
func (s *situation) keeper(st *replica, g target) *task {
	if g.def == nil {
		return nil
	}
	var best, done *task
	if g.ends && s.satisfied(st, g) {
		done = s.lastOf(st, g)
	}
	for _, t := range st.tasks {
		if !t.staying() || !s.fits(t, g) || done != nil && byAge(t, done) < 0 { // its node was away, and another one did its job
			continue
		}
		if best != nil && best.Node != "" && t.Node == "" {
			continue // best was lost and is back before its replacement got a node
		}
		if best == nil || t.healthy() || !best.healthy() || t.Replaces == best.ID && t.Node != "" {
			best = t
		}
	}
	return best
}

// fits reports whether the task is what the target asks for, where it may be.
func (s *situation) fits(t *task, g target) bool {
	if !s.same(t, g) {
		return false
	}
	node := s.node(t.Node)
	return g.anywhere || node == nil || Fits(g.def, node)
}

// exchange lets the keeper take the replica. Stop-first: it is prepared, the old
// task is drained and stopped, it runs. Start-first: it runs, it has proved
// itself, the old task is drained and stopped.
func (s *changes) exchange(st *replica, g target, keeper *task) {
	first := s.startsFirst(st, g)
	waits := s.runPreStart(st, g, keeper)
	newer := false
	for _, t := range st.tasks {
		if t == keeper {
			newer = true
			continue
		}
		if !t.live() {
			continue
		}
		switch {
		case newer && t.Node == "" && (g.ends || !keeper.healthy()) && s.same(t, g):
			s.push(t, swarm.DesiredRemove) // as the replica's last task, it would hide how the keeper ends
		case !t.holding(), newer, t.unplaced(): // it goes already, its turn was taken back, or it never got anywhere
			s.push(t, swarm.DesiredStop)
		case !s.mayDisrupt(t):
		case t.unwelcome != "" && s.leftover(t) && !keeper.healthy(): // it can not move
			s.evict(t)
		case waits && keeper.Node != "": // it serves until the pre_start steps have succeeded
		case s.moves(t, g):
			if s.mayGo(st, t, keeper, first) {
				s.moveOff(t, keeper)
			}
		case t.unwelcome == drained && (s.stranded(st, t, keeper) || s.canaryStandsIn(st, keeper)): // a rollout does not hold up a drain
			s.evict(t)
		case s.useless(st, t), s.replaces(st, t, keeper, first), s.mover(st, g) != nil:
			if t.Status.State.Running() {
				s.touch()
			}
			s.push(t, swarm.DesiredStop)
			if first && t.Desired > swarm.DesiredRun {
				s.happened("task", st, "was replaced by "+keeper.Revision.Short())
			}
		}
	}
	if waits {
		return
	}
	s.stopFormerWriters(st, g, keeper)
	s.raise(st, g, keeper, first)
}

// replaces reports whether the old task may go for the keeper. With start-first
// one that serves stays until the keeper was healthy for as long as its policy
// asks: content that dies before that never touches it.
func (s *judgement) replaces(st *replica, t, keeper *task, first bool) bool {
	switch {
	case !first && s.ready(keeper):
		return true
	case !keeper.healthy():
		return false
	case !first, !t.healthy():
		return true
	}
	if !s.isNew(st.service, keeper) && byAge(t, keeper) < 0 {
		return s.passedMonitor(st.service, keeper)
	}
	proven, _ := s.proven(st.service, keeper)
	return proven
}

// ready reports whether the task could run at once.
func (s *situation) ready(t *task) bool {
	return t.Status.State >= swarm.TaskPrepared && !s.now.Before(t.NotBefore) || t.Desired >= swarm.DesiredRun
}

// useless reports whether the task neither serves nor runs what last worked:
// content that failed or was superseded.
func (s *situation) useless(st *replica, t *task) bool {
	from := st.service.from
	return !t.healthy() && (from == nil || t.Spec != from.Spec)
}

// raise asks the keeper to run once it may.
func (s *changes) raise(st *replica, g target, keeper *task, first bool) {
	switch {
	case keeper.Desired >= swarm.DesiredRun:
		return
	case s.now.Before(keeper.NotBefore):
		s.ask(keeper.NotBefore)
		return
	case s.mayOverlapWriter(st, g, keeper.Node), s.awaitsMigration(st.service):
		return
	}

	for _, t := range st.tasks {
		if t == keeper || first && t.holding() || !t.live() {
			continue
		}
		if st.service.inQuorum || !s.overdue(st, t) {
			return
		}
	}
	s.desire(keeper, swarm.DesiredRun)
	if s.isNew(st.service, keeper) {
		s.touch()
		if keeper.NotBefore.IsZero() && st.any(func(t *task) bool { return t.asked() && !t.DesiredAt.Before(s.rollout.Began) }) {
			s.happened("task", st, "was replaced by "+keeper.Revision.Short())
		}
	}
}

// overdue reports whether a task was asked to stop and has not, long after its
// grace period.
func (s *judgement) overdue(st *replica, t *task) bool {
	if t.Desired < swarm.DesiredStop {
		return false
	}
	deadline := s.since(t.DesiredAt).Add(grace(st.service) + stopPatience)
	s.ask(deadline)
	return !s.now.Before(deadline)
}

// grace is how long a task of the service may take to stop, at the most.
func grace(sv *service) time.Duration {
	longest := time.Duration(0)
	for _, def := range []*swarm.Service{sv.to, sv.from} {
		if def != nil {
			_, patience := def.Stopping.Of(def.Task)
			longest = max(longest, patience)
		}
	}
	return cmp.Or(longest, defaultGrace)
}

// push moves a task one step on its way out, to DesiredStop or DesiredRemove.
// One that serves is drained first. A member of a quorum group stays until the budget lets it go.
func (s *changes) push(t *task, last swarm.Desired) {
	if s.mayDisrupt(t) {
		s.forceOut(t, last)
	}
}

// forceOut is push without regard to the budget.
func (s *changes) forceOut(t *task, last swarm.Desired) {
	switch {
	case !t.live() || t.Desired >= last:
		return
	case t.Desired < swarm.DesiredDrain && t.healthy():
		s.desire(t, swarm.DesiredDrain)
		s.ask(s.now.Add(drainPatience))
		return
	case t.Desired == swarm.DesiredDrain && t.healthy() && !t.Status.Drained && s.now.Before(s.since(t.DesiredAt).Add(drainPatience)):
		s.ask(s.since(t.DesiredAt).Add(drainPatience))
		return
	}
	s.desire(t, last)
}

func (s *changes) pushAll(st *replica) {
	for _, t := range st.tasks {
		s.evict(t)
	}
}

// pushGoers moves on the tasks that already go, and those that their nodes may
// not keep.
func (s *changes) pushGoers(st *replica) {
	for _, t := range st.tasks {
		if !t.staying() {
			s.evict(t)
		}
	}
}

// cancel takes back what was begun on top of a task that serves.
func (s *changes) cancel(st *replica, g target) {
	var serving *task
	for _, t := range st.tasks {
		if !t.staying() {
			if !s.waitsForSuccessor(t) {
				s.evict(t)
			}
			continue
		}
		if serving != nil && (s.useless(st, t) || t.unplaced()) {
			s.push(t, swarm.DesiredStop)
		}
		if t.healthy() {
			serving = t
		}
	}
}

// clear empties a replica that is no longer wanted, without a trace but for rests.
func (s *changes) clear(st *replica) {
	rests := s.rests(st)
	for _, t := range st.tasks {
		switch {
		case t == rests:
			s.push(t, swarm.DesiredStop)
		case t.live():
			s.push(t, swarm.DesiredRemove)
		default:
			s.drop(t)
		}
	}
}

// rests returns the task that locates the data of a replica that is not wanted now, or nil: an operator
// may scale a database to none, and back. That is data in host directories, or in anonymous volumes that its
// node has yet to examine, and would delete with the task.
func (s *changes) rests(st *replica) *task {
	want := st.service.want
	if want == nil || want.Mode != swarm.Replicated {
		return nil
	}
	return st.newest(func(t *task) bool {
		unexamined := !t.Status.Writes.Examined && hasImplicitData(want, t.Task)
		stopped := !t.Status.Healthy.IsZero() && t.Desired < swarm.DesiredRemove && (t.live() || t.asked())
		return stopped && (want.WritesFolders() || unexamined)
	})
}

// drop forgets a task.
func (s *changes) drop(t *task) {
	if !slices.Contains(s.decision.Forget, t.ID) {
		s.decision.Forget = append(s.decision.Forget, t.ID)
	}
}

// touch marks the moment from which a failure is the rollout's.
func (s *situation) touch() {
	if !s.rollout.Phase.Ended() && s.rollout.Touched.IsZero() {
		s.rollout.Touched = s.now
	}
}
