package store

import (
	"fmt"
	"sync"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestTheFirstTakeSaysEverything(t *testing.T) {
	s := newPlace(t).open(t)
	sub := s.Subscribe()
	touched, changed := sub.Take()
	if !touched.Everything {
		t.Errorf("%+v", touched)
	}
	select {
	case <-changed:
		t.Error("woken by nothing")
	default:
	}
	propose(t, s, putSource("main"))
	<-changed
	touched, _ = sub.Take()
	wantTouched(t, touched, Touched{Sources: []swarm.SourceID{"main"}})
	if touched, _ := sub.Take(); !touched.Empty() {
		t.Errorf("told twice: %+v", touched)
	}
	sub.Close()
	propose(t, s, accept("shop", "v1"))
	if touched, _ := sub.Take(); !touched.Empty() {
		t.Errorf("told after Close: %+v", touched)
	}
}

func TestANodeIsToldApartFromWhatItHas(t *testing.T) {
	s := newPlace(t).open(t)
	sub := s.Subscribe()
	propose(t, s, putSource("main"))
	propose(t, s, accept("shop", "v1"))
	onNode := func(id swarm.TaskID) Command {
		record, _ := s.View().Stack("shop")
		return Command{Decide: &Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version, Create: []swarm.Task{{ID: id, Service: "shop/web", Node: "n1"}}}}}
	}
	node := Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady}}
	sub.Take()

	stacks, nodes := []swarm.StackName{"shop"}, []swarm.NodeID{"n1"}
	propose(t, s, onNode("shop/web.1.a"))
	touched, _ := sub.Take()
	wantTouched(t, touched, Touched{Stacks: stacks, Nodes: nodes})
	propose(t, s, node)
	propose(t, s, onNode("shop/web.2.b"))
	touched, _ = sub.Take()
	wantTouched(t, touched, Touched{Stacks: stacks, Nodes: nodes, Written: nodes})
}

// TestASubscriptionNeverMisses: each of many concurrent changes is told to
// every reader, and a View after it shows it.
func TestASubscriptionNeverMisses(t *testing.T) {
	s := newPlace(t).open(t)
	propose(t, s, putSource("main"))
	const writers, each = 4, 30

	var readers, proposers sync.WaitGroup
	for range 3 {
		sub := s.Subscribe()
		sub.Take()
		readers.Go(func() {
			defer sub.Close()
			told := map[swarm.StackName]bool{}
			for len(told) < writers*each {
				touched, changed := sub.Take()
				if touched.Empty() {
					<-changed
					continue
				}
				view := s.View()
				for _, name := range touched.Stacks {
					told[name] = true
					if _, ok := view.Stack(name); !ok {
						t.Errorf("%s was told before it can be seen", name)
					}
				}
			}
		})
	}
	for w := range writers {
		proposers.Go(func() {
			for i := range each {
				if _, err := s.Propose(t.Context(), accept(fmt.Sprintf("stack-%d-%d", w, i), "v1")); err != nil {
					t.Error(err)
				}
			}
		})
	}
	proposers.Wait()
	readers.Wait()
}

// The reconcile loop is woken by its own subscription, but reads the nodes from a cache that
// follows another one. If that cache could lag, a drain would be lost.
func TestATakeIsNeverBehindAViewOrAnotherSubscription(t *testing.T) {
	s := newPlace(t).open(t)
	loop, cache := s.Subscribe(), s.Subscribe()
	done := make(chan struct{})
	var reader sync.WaitGroup
	defer reader.Wait()
	defer close(done)
	reader.Go(func() {
		for {
			select {
			case <-done:
				return
			default:
			}
			woken, _ := loop.Take()
			seen := max(woken.Index, s.View().Index())
			if cached, _ := cache.Take(); cached.Index < seen {
				t.Errorf("Take returned the changes up to index %d, but index %d was already visible", cached.Index, seen)
				return
			}
		}
	})
	for range 300 {
		propose(t, s, putSource("main"))
	}
}
