package reconciler

import (
	"cmp"
	"slices"
)

// In a quorum group, turns are given across services, and `parallelism` does not apply. Unavailable
// members go first and together, because their health checks may need a quorum. The others follow one at a
// time: after the members that they depend on, by name and slot, and the holder of the leader lock last.

// memberTurns is turns for a service in a quorum group.
func (s *changes) memberTurns(sv *service) map[*replica]bool {
	picked := make(map[*replica]bool)
	for _, st := range sv.replicas {
		if s.awaitsPromotion(sv) && (len(picked) > 0 || slices.ContainsFunc(sv.replicas, s.holdsTurn)) {
			break // there is one canary
		}
		if s.hasTurn(st) {
			picked[st] = true
			st.takeTurn()
		}
	}
	return picked
}

func (s *changes) hasTurn(st *replica) bool {
	if !s.isDue(st) || s.waitsForDependency(st) {
		return false
	}
	return !st.any((*task).available) ||
		!slices.ContainsFunc(st.groups, func(g *quorumGroup) bool { return s.nextMember(g) != st })
}

func (st *replica) takeTurn() {
	for _, g := range st.groups {
		g.taken = true
	}
}

// isDue reports whether the rollout has yet to begin a replica. One that only has to change nodes takes
// its turn in memberWaitsToMove.
func (s *comparison) isDue(st *replica) bool {
	goal := st.service.goal()
	upToDate := s.keeper(st, goal) != nil || s.mover(st, goal) != nil
	return st.wanted() && !s.begun(st) && !upToDate && s.lastOf(st, goal) == nil
}

// holdsTurn reports whether a replica is between its first touch and the end of its monitor and delay.
func (s *judgement) holdsTurn(st *replica) bool { return st.wanted() && s.begun(st) && s.busy(st) }

// nextMember returns the serving replica whose turn it is, or nil.
func (s *judgement) nextMember(g *quorumGroup) *replica {
	if g.taken || slices.ContainsFunc(g.replicas, s.holdsTurn) {
		return nil
	}
	var ready []*replica
	leaderWaits := false
	for _, st := range g.replicas {
		switch {
		case !s.isDue(st):
		case s.waitsForDependency(st):
			// The leader cannot go after a member that waits for a service which waits for the leader.
			leaderWaits = leaderWaits || s.blockedExcept(st.service, s.behind(st)) != ""
		case !st.any((*task).available):
			return nil // it takes its turn in this step
		default:
			ready = append(ready, st)
		}
	}
	leads := func(st *replica) int { return number(s.leadsGroup(g, st)) }
	slices.SortStableFunc(ready, func(a, b *replica) int {
		return cmp.Or(cmp.Compare(leads(a), leads(b)), cmp.Compare(number(s.blocked(a.service) != ""), number(s.blocked(b.service) != "")))
	})
	for i, st := range ready {
		if leads(st) > 0 && (leaderWaits || i > 0 && leads(ready[0]) == 0) {
			break
		}
		if s.withinBudget(st) {
			return st
		}
	}
	return nil
}

// waitsForDependency reports whether depends_on holds back a replica's turn. It does not where the group
// would wait for itself: between serving members it is only a preference, and an unavailable member
// does not wait for anything that the group holds back. A new member starts in the declared order
// unless the others wait for it.
func (s *judgement) waitsForDependency(st *replica) bool {
	sv := st.service
	switch {
	case st.any((*task).available):
		return s.blockedExcept(sv, func(other *service) bool { return s.arePeers(st, other) }) != ""
	case sv.back:
		return false
	case s.isAwaited(st), s.view.Healthy != nil && st.any((*task).began):
		return s.blockedExcept(sv, s.behind(st)) != ""
	}
	return s.blocked(sv) != ""
}

// arePeers reports whether a replica and a service are members of one group.
func (s *situation) arePeers(st *replica, other *service) bool {
	return slices.ContainsFunc(st.groups, func(g *quorumGroup) bool {
		isMember := func(st *replica) bool { return slices.Contains(g.Members, s.id(st)) }
		return isMember(st) && slices.ContainsFunc(other.replicas, isMember)
	})
}

// isAwaited reports whether the rollout cannot stop a member because the given one is unavailable.
func (s *comparison) isAwaited(st *replica) bool {
	return slices.ContainsFunc(st.groups, func(g *quorumGroup) bool {
		return slices.ContainsFunc(g.replicas, func(other *replica) bool {
			if !s.awaitsStop(other) {
				return false
			}
			first := s.blocker(g, other)
			return first == st || first != nil && st.any((*task).began)
		})
	})
}

// behind returns a test for the services that are in a group of the replica, or depend on one that is.
func (s *situation) behind(st *replica) func(*service) bool {
	return func(sv *service) bool {
		return s.reaches(sv, func(g *quorumGroup) bool { return slices.Contains(st.groups, g) })
	}
}

// reaches reports whether ok holds for a group of the service, or of one that it depends on, however indirectly.
func (s *situation) reaches(sv *service, ok func(*quorumGroup) bool) bool {
	if len(s.quorums) == 0 {
		return false
	}
	return slices.ContainsFunc(s.withDependencies(sv), func(each *service) bool {
		return slices.ContainsFunc(each.replicas, func(st *replica) bool { return slices.ContainsFunc(st.groups, ok) })
	})
}

// isRolling reports whether the rollout has yet to replace a member that serves, or is replacing one.
func (s *judgement) isRolling(g *quorumGroup) bool {
	return slices.ContainsFunc(g.replicas, func(st *replica) bool { return st.wanted() && s.awaitsStop(st) || s.holdsTurn(st) })
}

// memberWaitsToMove is waitsForTurn for a member that must leave its node.
func (s *changes) memberWaitsToMove(st *replica) bool {
	waits := !s.withinBudget(st) || slices.ContainsFunc(st.groups, func(g *quorumGroup) bool {
		return g.taken || slices.ContainsFunc(g.replicas, func(other *replica) bool {
			if other == st {
				return false
			}
			follows := s.leadsGroup(g, st) && !s.leadsGroup(g, other) && other.wanted() && s.mover(other, other.service.goal()) != nil
			return follows || other.moving()
		})
	})
	if !waits {
		st.takeTurn()
	}
	return waits
}
