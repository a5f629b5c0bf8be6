package placement

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestDrainListsBindMountsLeftBehind(t *testing.T) {
	d := newDepot(t)
	d.propose(store.Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}})
	d.accept("shop")
	d.seatTasks("shop", []scheduler.Wanted{{Task: "a", Service: "shop/db", Slot: 1}, {Task: "b", Service: "shop/web", Slot: 1}, {Task: "c", Service: "shop/agent"}})

	writes := swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/pg", Target: "/data"}}}
	reads := swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountBind, Source: "/srv/pages", Target: "/pages", ReadOnly: true}}}
	stack := &swarm.Stack{Services: []swarm.Service{
		{Name: "agent", Mode: swarm.Global, Task: writes},
		{Name: "db", Mode: swarm.Replicated, Task: writes},
		{Name: "web", Mode: swarm.Replicated, Task: reads},
	}}
	for i := range stack.Services {
		stack.Services[i].Spec = d.store.View().Tasks("shop")[0].Spec
	}
	read := func(swarm.StackName) (reconciler.View, error) { return reconciler.View{Accepted: stack}, nil }
	got := LeftBehind(d.store.View(), "n1", []string{"shop/db.10: its volume is on this node"}, read)
	if want := []string{"shop/db.1: /srv/pg"}; !slices.Equal(got, want) {
		t.Errorf("LeftBehind() = %q, want %q", got, want)
	}
	if got := LeftBehind(d.store.View(), "n1", []string{"shop/db.1: no other node meets its requirements"}, read); len(got) > 0 {
		t.Errorf("LeftBehind() = %q for a replica that stops, want none", got)
	}
}
