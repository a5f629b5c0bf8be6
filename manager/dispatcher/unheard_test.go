package dispatcher

import (
	"errors"
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNewLeaderTracksUnheardNodes(t *testing.T) {
	start := time.Unix(1000, 0)
	r := newPresence(defaultHeartbeat, []swarm.Node{
		{ID: "early", State: swarm.NodeReady}, {ID: "late", State: swarm.NodeReady}, {ID: "gone", State: swarm.NodeDown},
	}, start)
	r.allowReturn(start.Add(returnTime))
	expect := func(after time.Duration, want ...swarm.NodeID) {
		t.Helper()
		if got := slices.Sorted(maps.Keys(r.unheardNodes(start.Add(after)))); !slices.Equal(got, want) {
			t.Errorf("after %s: unheard %v, want %v", after, got, want)
		}
	}
	expect(time.Second)
	expect(2*time.Second, "early", "late")
	r.noteHeard("early", "m1", start.Add(2*time.Second))
	r.noteState(swarm.Node{ID: "joined", State: swarm.NodeReady}, start.Add(2*time.Second))
	expect(3*time.Second, "late")
	r.noteHeard("late", "m2", start.Add(15*time.Second))
	expect(15 * time.Second)
}

func TestNewLeaderStopsNoMemberUntilItKnowsAboutTheOthers(t *testing.T) {
	for name, learn := range map[string]func(*manager){
		"heard": func(m *manager) { m.join("w1", wire.Held{}) },
		"down":  func(*manager) { time.Sleep(2 * returnTime) },
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				m := newManager(t)
				m.join("m1", wire.Held{})
				m.propose(store.Command{PutNode: &swarm.Node{ID: "w1", State: swarm.NodeReady}})
				m.shop(m.task("shop/web.1.a", "m1"), m.task("shop/web.2.a", "w1"))
				m.dispatcher.mu.Lock()
				m.dispatcher.setLeading(false, m.store.View(), time.Now())
				m.dispatcher.setLeading(true, m.store.View(), time.Now())
				m.dispatcher.mu.Unlock()

				record, _ := m.store.View().Stack("shop")
				stop := store.Command{Decide: &store.Decide{Undisturbed: []swarm.TaskID{"shop/web.2.a"}, Decision: swarm.Decision{
					Stack: "shop", Version: record.Version, Desire: []swarm.Desire{{Task: "shop/web.1.a", Desired: swarm.DesiredStop}},
				}}}
				if _, err := m.store.Propose(t.Context(), stop); !errors.Is(err, store.ErrStale) {
					t.Errorf("before the node is %s: got %v, want ErrStale", name, err)
				}
				learn(m)
				m.propose(stop)
			})
		})
	}
}
