package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Waiting for the latest index must not block when the last log entry only concerns a user.
func TestFollowIgnoresEntriesThatAffectNoNode(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		one := m.join("n1", wire.Held{})
		one.sees("task shop/web.1.a run\nnetwork shop/default\nservice shop/web www@shop/default")
		assigned := m.store.View().Index()
		if m.dispatcher.Follow(assigned) {
			t.Error("Follow = true before the node applied anything")
		}
		one.applies()
		within(t, "the node has applied the index", func() bool { return m.dispatcher.Follow(assigned) })
		m.propose(store.Command{PutToken: &swarm.UserToken{ID: "a", Name: "ana", Role: "viewer", Hash: []byte("a hash")}})
		within(t, "Follow accepts an index that affects no node", func() bool { return m.dispatcher.Follow(m.store.View().Index()) })
		if _, err := m.store.Propose(t.Context(), store.Command{PutSource: &swarm.Source{ID: "docs"}}); err != nil {
			t.Fatal(err)
		}
		within(t, "Follow accepts an index that changes only a source", func() bool { return m.dispatcher.Follow(m.store.View().Index()) })
		if m.dispatcher.Follow(m.store.View().Index() + 1) {
			t.Error("Follow = true for a future index")
		}
	})
}

// Another manager may have sent the agent the index of an entry that affects no node.
func TestDeltaIsNeverOlderThanAssignment(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		before := m.join("n1", wire.Held{})
		before.sees("task shop/web.1.a run\nnetwork shop/default\nservice shop/web www@shop/default")
		before.applies()
		within(t, "the dispatcher is idle", func() bool { return m.dispatcher.Follow(m.store.View().Index()) })

		held := before.now()
		held.Index = m.propose(store.Command{PutToken: &swarm.UserToken{ID: "a", Name: "ana", Role: "viewer", Hash: []byte("a hash")}})
		after := m.join("n1", held)
		within(t, "the agent has a delta", func() bool { return len(after.got()) > 0 })
		if index := after.got()[0].Index; index < held.Index {
			t.Errorf("an agent at index %d got a delta of index %d", held.Index, index)
		}
	})
}
