package api

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestVolumeMoveNamesTheAnonymousDataThatItLeaves(t *testing.T) {
	service := func(name string) swarm.Service {
		s := swarm.Service{Name: name, Mode: swarm.Replicated, Replicas: 1}
		s.Image.Volumes, s.Task.Mounts = []string{"/rows"}, []swarm.Mount{{Kind: swarm.MountVolume, Source: name, Target: "/files"}}
		return s
	}
	stack := &swarm.Stack{Name: "shop", Services: []swarm.Service{service("db"), service("other")}}
	snap := lookup{Snapshot: Snapshot{
		Stacks:  []swarm.StackRecord{{Name: "shop", Healthy: swarm.Rendered{Content: "v1"}}},
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return stack, true },
	}}
	got := snap.anonymousDataLeftBy([]swarm.VolumeID{"shop/db"})
	if !strings.Contains(got, "shop/db loses its anonymous volume at /rows") || strings.Contains(got, "other") {
		t.Errorf("got %q", got)
	}
}
