package reconciler

import "slices"

// leader returns the replica that holds the service's x-gitswarm.leader_lock, or nil. A holder that
// does not serve gets no protection: replacing it may be the fix.
func (s *situation) leader(sv *service, replicas []*replica) *replica {
	key := sv.want.LeaderLock
	if key == "" && sv.to != nil { // a rollback of the commit that added the key
		key = sv.to.LeaderLock
	}
	holder, locked := s.view.LockHolders[key]
	if !locked || sv.ends {
		return nil
	}
	for _, st := range replicas {
		leads := func(t *task) bool { // a member of a quorum group also leads while it waits to leave its node
			return t.ID == holder && t.healthy() && (t.staying() || sv.inQuorum && t.holding())
		}
		if st.any(leads) {
			return st
		}
	}
	return nil
}

// leadsGroup reports whether the replica holds the leader lock of any service in the group. Locks belong
// to the owner of a network namespace, so a member leads if its owner does.
func (s *situation) leadsGroup(g *quorumGroup, st *replica) bool {
	return slices.ContainsFunc(g.replicas, func(keyed *replica) bool {
		if keyed.service.want == nil {
			return false
		}
		holder := s.leader(keyed.service, g.replicas)
		return holder != nil && (holder == st || s.id(holder) == g.Owners[s.id(st)])
	})
}

// deferLeader removes the leader from the replicas that are due, unless it is the last one, no other
// replica is being replaced, and all of them could take over.
func (s *comparison) deferLeader(sv *service, due []*replica, busy int) []*replica {
	leader := s.leader(sv, sv.replicas)
	if leader == nil || len(due) == 1 && busy == 0 && s.unhealthyFollower(sv) == nil {
		return due
	}
	return slices.DeleteFunc(due, func(st *replica) bool { return st == leader })
}

func (s *comparison) unhealthyFollower(sv *service) *replica {
	for _, st := range sv.replicas {
		if !s.serves(st) {
			return st
		}
	}
	return nil
}

// leaderWait reports which unhealthy replica keeps the leader from being replaced, or returns "".
func (s *comparison) leaderWait(sv *service) string {
	if sv.want == nil || sv.inQuorum {
		return ""
	}
	leader, follower := s.leader(sv, sv.replicas), s.unhealthyFollower(sv)
	if leader == nil || follower == nil || s.begun(leader) || s.keeper(leader, sv.goal()) != nil {
		return ""
	}
	return leader.name() + " holds the leader lock, and is replaced once " + follower.name() + " is healthy"
}
