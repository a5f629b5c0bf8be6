package reconciler

import (
	"testing"
	"time"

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
	def := swarm.Service{Name: "db", Mode: swarm.Replicated, Image: swarm.ImageFacts{Volumes: []string{"/data"}}}
	want := &swarm.Stack{Services: []swarm.Service{def}}.WithImplicitVolumes().Services[0]
	for writes, moves := range map[swarm.Writes]bool{{}: false, {Examined: true, Written: 1}: false, {Examined: true}: true} {
		running := swarm.Task{Status: swarm.TaskStatus{State: swarm.TaskHealthy, Started: time.Unix(1, 0), Writes: writes}}
		sv := &service{want: want, replicas: []*replica{{tasks: []*task{{Task: running}}}}}
		if got := sv.isStateless(); got != moves {
			t.Errorf("with %+v, the replica can be moved: %t", writes, got)
		}
	}
}
