package store

import (
	"errors"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestFirstWriteVoidsADecisionThatPlacesTheReplicaElsewhere(t *testing.T) {
	implicit := []swarm.Mount{{Kind: swarm.MountVolume, Source: "shop/db.data", Target: "/data", Implicit: swarm.ImplicitImage}}
	replica := func(id swarm.TaskID, node swarm.NodeID) swarm.Task {
		return swarm.Task{ID: id, Service: "shop/db", Slot: 1, Node: node, Desired: swarm.DesiredRun, Implicit: implicit}
	}
	l := withShop(t)
	l.do(Command{PutNode: &swarm.Node{ID: "n1", State: swarm.NodeReady}})
	l.do(l.decide(swarm.Decision{Create: []swarm.Task{replica("shop/db.1.a", "n1"), replica("shop/db.1.b", "")}}))
	create := l.decide(swarm.Decision{Create: []swarm.Task{replica("shop/db.1.c", "n2")}})
	place := l.decide(swarm.Decision{Desire: []swarm.Desire{{Task: "shop/db.1.b", Node: "n2", Implicit: implicit}}})

	l.do(l.report("shop/db.1.a", swarm.TaskStatus{State: swarm.TaskStopped, Writes: swarm.Writes{Examined: true, Written: 1}}))
	for name, decision := range map[string]Command{"create": create, "place": place} {
		if err := l.try(decision); !errors.Is(err, ErrStale) {
			t.Errorf("%s on another node: error = %v, want ErrStale", name, err)
		}
	}
	l.do(l.decide(swarm.Decision{Create: []swarm.Task{replica("shop/db.1.d", "n1")}}))
}
