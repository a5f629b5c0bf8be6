package reconciler

import (
	"cmp"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// progress takes the stack one step towards the rollout's target: replicas
// first, what is no longer wanted last.
func (s *step) progress() {
	s.startAnalyses()
	s.analyze()
	postponed := s.view.Handovers.Postpones && s.rollout.Touched.IsZero()
	if !postponed && !s.isObstructed() {
		if !s.startVerifications() {
			return
		}
		s.verify()
	}
	if s.view.Versions.Upgrading && !s.startVerifications() { // its clients will not serve again before the update
		return
	}
	if f := s.judge(); f != nil {
		s.fail(f)
		return
	}
	if s.mustGiveBack() {
		s.abort("it did not start in time what it takes over: " + cmp.Or(s.rollout.Why, "its containers were not prepared"))
		return
	}
	if s.view.Handovers.Failed { // its own content is not to blame, so it is not quarantined
		needsRetry := s.view.Handovers.SwitchesData && !s.rollout.Touched.IsZero()
		s.rollout.Withdrawn = s.abort(s.view.Handovers.Why) && !needsRetry
		return
	}
	s.rollout.Handover.Ready = postponed // despite obstacles, which the receiver may have to clear
	if s.isObstructed() {
		s.wait(strings.Join(s.view.Obstacles, "; "))
		return
	}
	if postponed {
		s.wait(s.view.Handovers.Why)
		return
	}

	waits := ""
	for _, sv := range s.services {
		waits = cmp.Or(waits, s.roll(sv, cmp.Or(s.blocked(sv), s.awaitsReceiver(sv))))
	}
	s.noteJobs()
	if s.awaitsPeer() {
		waits = cmp.Or(waits, s.holdForPeer())
	} else if s.cleared() {
		s.succeed()
		return
	}
	s.show(cmp.Or(s.budgetWait(), waits))
}

// isObstructed reports whether the pre-flight checks hold the rollout. They are those of the accepted
// content, so they do not apply to a restart of the revision that it was rolled back to.
func (s *situation) isObstructed() bool {
	toAccepted := s.rollout.To.Content == s.view.Record.Accepted.Content
	return toAccepted && len(s.view.Obstacles) > 0 && (s.rollout.Touched.IsZero() || s.view.Barred)
}

// noteJobs remembers which jobs the rollout has completed.
func (s *step) noteJobs() {
	for _, sv := range s.services {
		if !sv.ends || len(sv.replicas) == 0 || !sv.changed() || s.rollout.Jobs[sv.name] != "" {
			continue
		}
		if slices.ContainsFunc(sv.replicas, func(st *replica) bool { return !s.satisfied(st, sv.goal()) }) {
			continue
		}
		if s.rollout.Jobs == nil {
			s.rollout.Jobs = make(map[string]swarm.Phase)
		}
		s.rollout.Jobs[sv.name] = swarm.PhaseHealthy
		s.happened("rollout", nil, sv.name+" completed")
	}
}

// show says what the rollout waits for. Until it touched something and while
// the environment refuses, it is waiting.
func (s *step) show(waits string) {
	refused := s.refusal()
	if why := cmp.Or(refused, waits); s.rollout.Touched.IsZero() && why != "" && (refused != "" || !s.beganAny()) {
		s.waiting(why)
		return
	}
	s.rollout.Phase = swarm.PhaseProgressing
	s.rollout.Why = cmp.Or(refused, s.stepStatus(), s.migrationWait(), s.stopsFirstForRoom(), s.restarting(), s.portWait(), s.verificationWait(), waits)
}

// beganAny reports whether the rollout has brought any replica a task.
func (s *step) beganAny() bool {
	return len(s.decision.Create) > 0 || slices.ContainsFunc(s.services, func(sv *service) bool {
		return slices.ContainsFunc(sv.replicas, s.begun)
	})
}

func (s *step) waiting(why string) {
	if s.rollout.Phase != swarm.PhaseWaiting || s.rollout.Why != why {
		s.happened("rollout", nil, s.rollout.To.Revision.Short()+" is waiting: "+why)
	}
	s.rollout.Phase, s.rollout.Why = swarm.PhaseWaiting, why
}

// wait touches nothing of the rollout; what runs is kept running.
func (s *step) wait(why string) {
	s.waiting(why)
	for _, sv := range s.services {
		for _, st := range sv.replicas {
			prepared := st.any(func(t *task) bool { return s.isNew(sv, t) && t.staying() })
			if prepared && s.serves(st) {
				continue // the obstacle may be this very task
			}
			s.tendWhileWaiting(st)
		}
		if s.scaled(sv) {
			s.discardExtra(sv)
		}
		s.leaveRest(sv)
	}
}

// serves reports whether a task of the replica is healthy and stays.
func (s *comparison) serves(st *replica) bool {
	return st.any(func(t *task) bool { return t.staying() && t.healthy() })
}

// refusal says why the environment keeps a replica of the rollout from being
// prepared, or "".
func (s *comparison) refusal() string {
	for _, sv := range s.services {
		for _, st := range sv.replicas {
			if sv.want == nil || st.late {
				continue
			}
			last := st.newest(func(t *task) bool { return s.isNew(sv, t) })
			if last == nil || last.live() && last.Status.State >= swarm.TaskPrepared {
				continue
			}
			refused := st.newest(func(t *task) bool { return s.isNew(sv, t) && t.environment() })
			if refused != nil && (last == refused || last.live() && last.Replaces == refused.ID) {
				return st.name() + ": " + reason(refused)
			}
		}
	}
	return ""
}

// roll tends every replica of a service: those whose turn it is towards the goal,
// the others as they are. It returns what the service waits for.
func (s *step) roll(sv *service, blocked string) string {
	turns := map[*replica]bool{}
	switch {
	case sv.inQuorum:
		turns = s.memberTurns(sv)
	case blocked == "":
		turns = s.turns(sv)
	}
	waits := false
	for _, st := range sv.replicas {
		if s.tendOldVersion(st) {
			continue
		}
		if s.mine(st, turns[st], blocked == "") {
			s.giveUpMove(st)
			s.tend(st, sv.goal(), s.startsAnew(st))
			continue
		}
		waits = true
		s.tend(st, s.own(st), false)
	}
	if waits {
		return cmp.Or(blocked, s.leaderWait(sv))
	}
	return ""
}

// mine reports whether the rollout tends the replica: it is what it must be, it
// was begun, it has its turn, or there is nothing in it to be careful with.
func (s *comparison) mine(st *replica, turn, free bool) bool {
	switch {
	case turn, s.begun(st), s.keeper(st, st.service.goal()) != nil:
		return true
	case s.lastOf(st, st.service.goal()) != nil:
		return true
	case !free, s.awaitsPromotion(st.service):
		return false
	}
	return st.service.ends || !s.hasOwn(st)
}

// begun reports whether the rollout has brought the replica a task. One that left
// with its node before the replica gave up what it had was no beginning: it would
// go on without a turn.
func (s *comparison) begun(st *replica) bool {
	brought := func(t *task) bool { return s.isNew(st.service, t) }
	return st.any(brought) && (!s.hasOwn(st) || st.any(func(t *task) bool { return brought(t) && t.Excused == "" }))
}

// turns picks the replicas that may be replaced now: never more than parallelism
// are between their first touch and the end of their monitor and delay, empty
// ones that start included. Replicas that do not serve come first, and the holder
// of the leader lock comes last.
func (s *judgement) turns(sv *service) map[*replica]bool {
	picked := make(map[*replica]bool)
	if sv.want == nil {
		return picked
	}
	busy := 0
	var due []*replica
	for _, st := range sv.replicas {
		switch {
		case st.late:
		case s.begun(st):
			busy += number(s.busy(st))
		case s.keeper(st, sv.goal()) != nil:
			keeper := s.keeper(st, sv.goal())
			busy += number(!failedTwice(st, keeper) && s.arrives(sv, keeper))
		case s.lastOf(st, sv.goal()) != nil: // restart_policy has it, and needs no turn
		case s.hasOwn(st), s.awaitsPromotion(sv):
			due = append(due, st)
		default: // empty: it starts now
			busy++
		}
	}

	due = s.deferLeader(sv, due, busy)
	free := len(due)
	parallelism := sv.policy().Parallelism
	if s.awaitsPromotion(sv) {
		parallelism = 1
	}
	if parallelism > 0 && !sv.ends {
		free = min(free, max(0, parallelism-busy))
	}
	slices.SortStableFunc(due, func(a, b *replica) int {
		return cmp.Or(cmp.Compare(number(s.serves(a)), number(s.serves(b))), byReplica(a, b))
	})
	for _, st := range due[:free] {
		picked[st] = true
	}
	return picked
}

// arrives reports whether a task that an earlier rollout brought, and that this
// one wants as it is, has yet to serve or to prove itself: its replica holds back
// the next one as if this rollout had begun it. Its window does not begin anew
// with a leader's term: what served for long would hold up all that follows.
func (s *judgement) arrives(sv *service, t *task) bool {
	due := later(t.Status.Healthy, t.Status.Reloaded).Add(sv.policy().Monitor)
	if t.Status.Healthy.IsZero() || t.Reloads() {
		due = s.since(t.specSince()).Add(deadline(sv))
	}
	s.ask(due)
	return s.now.Before(due)
}

// failedTwice reports whether restart_policy goes on with a replica in vain: the two
// tasks before this one ended and had never served. Such a replica would hold back
// the others for ever.
func failedTwice(st *replica, t *task) bool {
	at := slices.Index(st.tasks, t)
	return t.Rollout == 0 && !t.healthy() && at >= 2 && !slices.ContainsFunc(st.tasks[at-2:at], func(before *task) bool {
		return before.Spec != t.Spec || before.Generation != t.Generation || !before.Status.Healthy.IsZero() || !byItself(before)
	})
}

func number(b bool) int {
	if b {
		return 1
	}
	return 0
}

// busy reports whether a replica that was begun still holds back the next one.
func (s *judgement) busy(st *replica) bool {
	done, at := s.done(st)
	if !done {
		return true
	}
	if at.IsZero() {
		return false
	}
	release := at.Add(st.service.policy().Delay)
	s.ask(release)
	return s.now.Before(release)
}
