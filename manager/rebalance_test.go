package manager

import (
	"maps"
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// crowdedSite runs the single-replica stacks on n1, next to four replicas of shop, and then adds
// the empty node n2.
func crowdedSite(t *testing.T, singles ...swarm.StackName) *site {
	s := newSite(t)
	s.image("1")
	files := map[string]string{"shop/compose.yaml": served("replicas: 4")}
	for _, name := range singles {
		files[string(name)+"/compose.yaml"] = web("1", "")
	}
	s.push(files)
	for _, name := range append(singles, "shop") {
		s.healthy(name)
	}
	s.join("n2")
	return s
}

// Two replicas of shop move whatever the load is. If the other stacks did not allow for them, they
// would fill n2 first and leave it busier than n1.
func TestRebalanceAllowsForReplicasThatMustSpread(t *testing.T) {
	s := crowdedSite(t, "api", "blog", "chat", "docs")
	moves, err := s.manager.Rebalance(t.Context(), "", "ana")
	must(t, err)
	if want := (map[swarm.ServiceID]int{"shop/web": 2, "api/web": 1, "blog/web": 1}); !maps.Equal(moves, want) {
		t.Errorf("moves = %v, want %v", moves, want)
	}
	s.until("the rebalance has ended", func(v *store.View) bool {
		return !slices.ContainsFunc(v.Stacks(), func(record swarm.StackRecord) bool { return record.Rebalance })
	})

	view, moved := s.config.Store.View(), 0
	for _, record := range view.Stacks() {
		moved += replicas(view, record.Name)["n2"]
	}
	if moved != 4 {
		t.Errorf("n2 runs %d of 8 replicas, want 4", moved)
	}
}

func TestRebalanceStaysPendingForSuspendedStack(t *testing.T) {
	s := crowdedSite(t, "blog", "wiki")
	must(t, s.manager.Suspend(t.Context(), "wiki", "maintenance", "ana"))
	moves, err := s.manager.Rebalance(t.Context(), "", "ana")
	must(t, err)
	if moves["wiki/web"] > 0 || !s.record("wiki").Rebalance {
		t.Errorf("moves = %v, pending = %t; want a pending request for wiki although no move is planned", moves, s.record("wiki").Rebalance)
	}
}

// The clock of a site is real, so this test waits for the node to become stable.
func TestReplicasSeparateAfterANodeJoins(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{
		"blog/compose.yaml": served("replicas: 2") + "    x-gitswarm: {rebalance: never}\n",
		"shop/compose.yaml": served("replicas: 2"),
	})
	s.healthy("blog")
	s.healthy("shop")
	fewest := s.fewest("shop")
	s.join("n2")
	s.until("shop runs on both nodes", func(v *store.View) bool {
		return maps.Equal(replicas(v, "shop"), map[swarm.NodeID]int{"n1": 1, "n2": 1})
	})
	if least := fewest(); least < 2 {
		t.Errorf("meanwhile only %d of 2 replicas served", least)
	}
	if tasks := s.config.Store.View().Tasks("blog"); len(tasks) != 2 { // it is reconciled before shop
		t.Errorf("a service with rebalance: never has %d tasks", len(tasks))
	}
}
