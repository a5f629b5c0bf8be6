package migration

import (
	"slices"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyAStepPerReplicaMayChangeImplicitVolumes(t *testing.T) {
	for perReplica, want := range map[bool][]swarm.VolumeID{
		false: nil,
		true:  {"shop/web.uploads", "shop/web.uploads.2"},
	} {
		step := swarm.Service{Name: "web.pre_start[0]", PreStart: &swarm.PreStart{Service: "web", PerReplica: perReplica}}
		anonymous := swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Target: "/uploads"}}}
		stack := swarm.Stack{Name: "shop", Services: []swarm.Service{
			{Name: "web", Mode: swarm.Replicated, Replicas: 1, Task: anonymous},
			step,
			{Name: "worker", Mode: swarm.Replicated, Replicas: 1, Task: anonymous},
		}}.WithImplicitVolumes()
		scope := Scope{Stack: "shop", Scale: map[string]int{"web": 2}, Migrations: []swarm.Service{step}}
		if got := scope.Volumes("shop", &stack); !slices.Equal(got, want) {
			t.Errorf("per_replica: %t: volumes = %v, want %v", perReplica, got, want)
		}
	}
}
