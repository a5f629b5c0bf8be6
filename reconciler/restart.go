package reconciler

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	firstBackoff = 5 * time.Second
	lastBackoff  = 5 * time.Minute
)

// fill gives an empty replica a task: at once where nothing failed there, by
// restart_policy after an end, with a growing pause after the environment
// refused.
func (s *changes) fill(st *replica, g target, fresh bool) {
	if node := s.node(st.node); st.node != "" && (node == nil || !takes(node)) {
		return
	}
	if s.waitsForTurn(st, g) || s.yieldsToCopy(st, g) || s.awaitsRestoredDependencies(st.service) {
		return
	}
	stopped := s.stoppedTask(st) != nil
	if stopped && s.awaitsDependencies(st.service) {
		return
	}
	last := s.lastOf(st, g)
	if last == nil || last.asked() {
		if fresh || stopped || last != nil || s.successorDue(st) || s.mover(st, g) != nil {
			s.create(st, g, time.Time{})
		}
		return
	}

	state := last.Status
	switch {
	case last.Excused != "", last.lost:
		s.create(st, g, time.Time{})
	case last.environment():
		at := state.Since.Add(s.limitBackoff(last, backoff(st, last)))
		if s.dataNodeChanged(last) {
			at = state.Since.Add(firstBackoff)
		}
		if _, why := s.noRoomBeside(st, g); why == "" && s.now.Before(at) {
			s.ask(at)
			return
		}
		s.create(st, g, time.Time{})
	case s.restarts(st, g, last):
		at := state.Since.Add(g.def.Restart.Delay)
		if state.Started.IsZero() && s.now.Before(at) { // preparing it again is what the delay is for
			s.ask(at)
			return
		}
		s.create(st, g, at)
		s.happened("task", st, "was restarted: "+reason(last))
	}
}

// dataNodeChanged reports whether a task's successor has no reason to be refused for lack of the replica's host
// directories: their node is back.
func (s *situation) dataNodeChanged(t *task) bool {
	if t.DataNode == "" || t.DataNode == t.Node {
		return false
	}
	home := s.node(t.DataNode)
	return home != nil && takes(home)
}

// successorDue reports whether a task was asked to go for another that is not
// there, or left because of its node.
func (s *comparison) successorDue(st *replica) bool {
	last := st.newest(func(t *task) bool { return !t.staying() })
	return last != nil && (last.asked() || last.Excused != "" || last.unwelcome != "")
}

// restarts reports whether restart_policy gives the replica a successor for a
// task that ended.
func (s *comparison) restarts(st *replica, g target, last *task) bool {
	policy := g.def.Restart
	condition := policy.Condition
	if st.service.ends && condition != swarm.RestartNone {
		condition = swarm.RestartOnFailure
	}
	complete := last.Status.State == swarm.TaskComplete
	if condition == swarm.RestartNone || condition == swarm.RestartOnFailure && complete {
		return false
	}
	return policy.MaxAttempts == 0 || s.attempts(st, g, last) <= policy.MaxAttempts
}

// attempts counts the ends of the replica's tasks by themselves, the last one
// included, as far back as the policy's window reaches. The window does not
// include the waits for restarts: a long delay would keep the count from growing.
func (s *comparison) attempts(st *replica, g target, last *task) int {
	count, elapsed, later := 0, time.Duration(0), last
	for _, t := range slices.Backward(st.tasks) {
		if t.Created.After(last.Created) {
			continue
		}
		if t != last {
			from := t.Status.Since
			if byItself(t) {
				from = cmp.Or(later.Status.Started, later.Status.Since)
			}
			elapsed, later = elapsed+max(0, later.Status.Since.Sub(from)), t
		}
		window := g.def.Restart.Window
		switch {
		case t.Spec != last.Spec, t.Generation != last.Generation, !byItself(t), s.bygone(st.service, t):
		case t != last && window > 0 && elapsed >= window:
		default:
			count++
		}
	}
	return count
}

// byItself reports whether the task ended and nothing but itself is to blame.
func byItself(t *task) bool {
	switch t.Status.State {
	case swarm.TaskComplete, swarm.TaskStopped, swarm.TaskFailed, swarm.TaskRejected:
		return t.Excused == "" && !t.asked() && !t.environment()
	}
	return false
}

// backoff returns how long to wait after the environment refused a task: twice
// as long as before it.
func backoff(st *replica, last *task) time.Duration {
	before := st.newest(func(t *task) bool { return t != last && t.environment() && t.Created.Before(last.Created) })
	if before == nil || st.any(func(t *task) bool {
		return t.Created.After(before.Created) && t.Created.Before(last.Created)
	}) {
		return firstBackoff
	}
	return min(max(2*last.Created.Sub(before.Status.Since), firstBackoff), lastBackoff)
}

// reason says how a task ended, for people.
func reason(t *task) string {
	if t.Status.Message != "" {
		return t.Status.Summary()
	}
	return t.Status.State.String()
}

// forget drops ended tasks beyond each replica's history.
func (s *changes) forget() {
	for _, sv := range s.services {
		for _, st := range sv.all() {
			s.forgetReplica(sv, st)
		}
	}
}

func (s *changes) forgetReplica(sv *service, st *replica) {
	limit := cmp.Or(s.view.History, historyLimit)
	if !s.rollout.Phase.Ended() {
		limit = max(limit, rolloutLimit)
	}
	for _, def := range []*swarm.Service{sv.from, sv.to} {
		if def != nil {
			limit = max(limit, min(def.Restart.MaxAttempts+1, attemptsLimit))
		}
	}

	first := slices.IndexFunc(st.tasks, func(t *task) bool { return s.failed(sv, st, t) })
	served := -1 // the last that had the replica's data: its successors may have yet to take it over
	for i, t := range st.tasks {
		if !t.Status.Healthy.IsZero() {
			served = i
		}
	}
	seen := 0
	for i, t := range slices.Backward(st.tasks) {
		gone := t.lost && s.node(t.Node) == nil && t.succeeded() // nobody will ever say how it ended
		switch {
		case t.live():
		case t.Desired == swarm.DesiredRemove, gone:
			s.drop(t)
		case seen < limit:
			seen++
		case i != first && i != served: // the replica's first failure says that it failed, and when
			s.drop(t)
		}
	}
}
