package reconciler

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// shrink orders replicas by how long a smaller service keeps them. The first to go
// are those that go already, then those without a node, then those that do not serve, then those of the
// busiest zone and node, of these the ones that do not run, then the highest slots. The holder
// of the leader lock goes last.
//
// A replica with data in an implicit volume does not go for being unhealthy, because its data would not be served.
// A single writer keeps its lowest slot whatever its state: that replica has the data, and those
// that were added may have started on empty volumes.
func (s *situation) shrink(sv *service, replicas []*replica) []*replica {
	hasData := slices.ContainsFunc(replicas, func(st *replica) bool {
		return st.any(func(t *task) bool { return hasImplicitData(sv.want, t.Task) })
	})
	byHealth := func(a, b *replica) int {
		idle := func(st *replica) int {
			return number(!hasData && !st.any(func(t *task) bool { return t.holding() && t.healthy() && !t.Status.Unready }))
		}
		return cmp.Compare(idle(a), idle(b))
	}
	slices.SortFunc(replicas, func(a, b *replica) int {
		return cmp.Or(byHealth(a, b), cmp.Compare(rank(a), rank(b)), byReplica(a, b))
	})

	// A node's second replica goes before any node's first, and likewise in each failure domain, from
	// the smallest to the largest.
	for depth := len(sv.want.Spread) + 1; depth > 0; depth-- {
		turn := make(map[*replica]int)
		taken := make(map[string]int)
		for _, st := range replicas {
			if t := st.newest((*task).staying); t != nil && t.Node != "" {
				domain := s.domainOf(t.Node, sv.want.Spread, depth)
				taken[domain]++
				turn[st] = taken[domain]
			}
		}
		slices.SortStableFunc(replicas, func(a, b *replica) int {
			return cmp.Or(cmp.Compare(s.standing(sv, a), s.standing(sv, b)), byHealth(a, b), cmp.Compare(turn[a], turn[b]))
		})
	}
	first := s.leader(sv, replicas)
	if _, alone := sv.want.WritesAlone(); alone || hasData {
		first = slices.MinFunc(replicas, byReplica)
	}
	if first != nil {
		at := slices.Index(replicas, first)
		copy(replicas[1:], replicas[:at])
		replicas[0] = first
	}
	return replicas
}

// domainOf names the failure domain of a node by the first keys of a spread. Beyond the last key, that is
// the node itself.
func (s *situation) domainOf(id swarm.NodeID, keys []string, depth int) (name string) {
	node := s.node(id)
	if depth > len(keys) || node == nil {
		return string(id)
	}
	for _, key := range keys[:depth] {
		value, _ := swarm.NodeValue(*node, key)
		name += "\x00" + value
	}
	return name
}

// standing sorts replicas by what is decided of them. While a rollout runs, a replica
// that has what it brings is not given up for one that has not. Nor is one on which that
// has failed: the failure would not count, and the rollout would try the next replica.
func (s *situation) standing(sv *service, st *replica) int {
	goal := sv.goal()
	goal.anywhere = true
	replacing := s.rollout.Phase == swarm.PhaseProgressing || s.rollout.Phase == swarm.PhaseRollingBack
	failed := func(t *task) bool { return t.Rollout == s.rollout.ID && byItself(t) && s.same(t, goal) }
	switch stays := st.newest((*task).staying); {
	case !s.rollout.Phase.Ended() && s.keeper(st, goal) != nil:
		return 0
	case replacing && st.any(failed):
		return 1
	case stays != nil && stays.Node != "":
		return 2
	case st.any(func(t *task) bool { return t.live() && t.asked() }):
		return 4
	}
	return 3
}

// rank is low for replicas whose task runs.
func rank(st *replica) int {
	switch {
	case st.any(func(t *task) bool { return t.live() && t.Status.State.Running() }):
		return 1
	case st.any((*task).live):
		return 2
	}
	return 3
}
