package store

import (
	"testing"
	"time"
)

// The new manager has the newer log, so it is the only one that can be elected. The other survivor has
// never heard of it.
func TestManagerVotesForAMemberThatJoinedWhileItWasDown(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, m *managers) {
		m.agree()
		leader, stale := m.leader(), m.follower()
		replaced, added := 3-leader-stale, 3
		m.stop(stale)
		m.form(4)
		if err := m.stores[leader].Remove(t.Context(), nodeName(replaced)); err != nil {
			t.Fatal(err)
		}
		m.stop(replaced)
		m.stop(leader)

		m.start(stale)
		m.propose(added, putSource("main"))
		m.agree()
	})
}

func TestRemovedManagerThatMissedItsRemovalStartsNoElection(t *testing.T) {
	inCluster(t, 3, func(t *testing.T, m *managers) {
		m.agree()
		leader, removed := m.leader(), m.follower()
		other := 3 - leader - removed
		m.stop(removed)
		if err := m.stores[leader].Remove(t.Context(), nodeName(removed)); err != nil {
			t.Fatal(err)
		}
		term := m.stores[other].raft.CurrentTerm()
		m.stop(leader) // without a leader, the other manager considers every request for its vote

		m.start(removed)
		time.Sleep(time.Minute)
		for _, i := range []int{other, removed} {
			if now := m.stores[i].raft.CurrentTerm(); now != term {
				t.Errorf("the term of %s went from %d to %d", nodeName(i), term, now)
			}
		}
	})
}
