package imagepeers

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/swarm"
)

func manyNodes() (nodes []swarm.NodeID) {
	for i := range 100 {
		nodes = append(nodes, swarm.NodeID(fmt.Sprint("n", i)))
	}
	return nodes
}

func TestSimultaneousPullsFormOneShallowTree(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tracker Tracker
		var pulls sync.WaitGroup
		var mu sync.Mutex
		nodes, senders, load := manyNodes(), map[swarm.NodeID]swarm.NodeID{}, map[swarm.NodeID]int{}
		for _, node := range nodes {
			pulls.Go(func() {
				sender, _ := tracker.Choose(t.Context(), "image", node, nodes, nil, func(_ context.Context, _ swarm.NodeID, mayFollow bool) bool {
					time.Sleep(time.Millisecond)
					return mayFollow
				})
				mu.Lock()
				defer mu.Unlock()
				senders[node] = sender
				load[sender]++
			})
		}
		pulls.Wait()
		if load[""] != 1 {
			t.Errorf("%d nodes use the registry, want 1", load[""])
		}
		for _, node := range nodes {
			for depth, at := 0, node; at != ""; depth, at = depth+1, senders[at] {
				if depth > 8 || load[at] > fanOut {
					t.Fatalf("%s is %d hops from %s and serves %d nodes", at, depth, node, load[at])
				}
			}
		}
	})
}

func TestNewLeaderFindsACopyAmongNodesThatHang(t *testing.T) {
	ranked := Rank("image", manyNodes())
	spare, running := ranked[2], ranked[99]
	for _, holder := range []swarm.NodeID{spare, running, ""} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			got, _ := new(Tracker).Choose(t.Context(), "image", "new", manyNodes(), map[swarm.NodeID]bool{running: true},
				func(ctx context.Context, node swarm.NodeID, _ bool) bool {
					if node != holder && sleep.For(ctx, time.Hour) != nil {
						return false
					}
					return true
				})
			if took := time.Since(began); got != holder || holder != "" && took > hedgeDelay {
				t.Errorf("chose %q after %s, want %q", got, took, holder)
			}
		})
	}
}
