package dispatcher

import (
	"context"
	"reflect"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// recordingStore records proposals instead of applying them.
type recordingStore struct {
	*store.Store
	proposed []store.Command
}

func (n *recordingStore) Propose(_ context.Context, c store.Command) (uint64, error) {
	n.proposed = append(n.proposed, c)
	return 0, nil
}

// The other fields in the leader's view may be older than what the node just reported to another
// manager.
func TestMarkingNodeDownWritesOnlyState(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Description: swarm.NodeDescription{Hostname: "one"}}})
		state := &recordingStore{Store: m.store}
		d := New(Config{Local: "m1", Store: state})
		d.writeStates(t.Context(), &term{transitions: map[swarm.NodeID]swarm.NodeState{"n1": swarm.NodeDown}, done: make(chan struct{})})

		want := []store.Command{{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeDown}}}
		if !reflect.DeepEqual(state.proposed, want) {
			t.Errorf("proposed %+v, want only the state change", state.proposed)
		}
	})
}
