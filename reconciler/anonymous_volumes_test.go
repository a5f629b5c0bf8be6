package reconciler

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPerReplicaStepWaitsForTheWriterOfAnAnonymousVolume(t *testing.T) {
	def := &swarm.Service{Mode: swarm.Replicated, Replicas: 3, Image: swarm.ImageFacts{Volumes: []string{"/data"}}}
	def = &swarm.Stack{Services: []swarm.Service{*def}}.WithImplicitVolumes().Services[0]
	for _, perReplica := range []bool{true, false} {
		step := &swarm.Service{PreStart: &swarm.PreStart{PerReplica: perReplica}}
		if got := needsSoleAccess(&service{}, def, step); got != perReplica {
			t.Errorf("with per_replica: %t, the step needs sole access: %t", perReplica, got)
		}
	}
}

func TestRebalanceLeavesAnonymousDataWhereItIs(t *testing.T) {
	stack := &swarm.Stack{Services: []swarm.Service{
		{Name: "db", Mode: swarm.Replicated, Image: swarm.ImageFacts{Volumes: []string{"/data"}}},
		{Name: "web", Mode: swarm.Replicated, Image: swarm.ImageFacts{Volumes: []string{"/tmp"}}},
	}}
	if got := Movable(new(stack.WithImplicitVolumes())); len(got) != 1 || got[0] != "web" {
		t.Errorf("%v can be moved, want only web", got)
	}
}
