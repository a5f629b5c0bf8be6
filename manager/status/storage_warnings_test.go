package status

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestStatusWarnsAboutDataSplitAcrossNodes(t *testing.T) {
	withMount := func(name string, mount swarm.Mount) swarm.Service {
		return swarm.Service{Name: name, Mode: swarm.Replicated, Replicas: 1, Task: swarm.TaskSpec{Mounts: []swarm.Mount{mount}}}
	}
	stack := &swarm.Stack{Services: []swarm.Service{
		withMount("db", swarm.Mount{Kind: swarm.MountVolume, Source: "data"}),
		withMount("reader", swarm.Mount{Kind: swarm.MountBind, Source: "/srv", ReadOnly: true}),
		withMount("writer", swarm.Mount{Kind: swarm.MountBind, Source: "/srv/uploads"}),
	}}
	warnings := func(readerOn swarm.NodeID, databases int) (texts string) {
		record := swarm.StackRecord{Name: "shop", Accepted: swarm.Rendered{Content: "v1"}, Scale: map[string]int{"db": databases, "reader": 2}}
		s := Snapshot{
			Content: func(swarm.Digest) (*swarm.Stack, bool) { return stack, true },
			Tasks:   map[swarm.StackName][]swarm.Task{"shop": {{Service: "shop/writer", Node: "n1"}, {Service: "shop/reader", Node: readerOn}}},
		}
		for _, finding := range s.StackOf(record).Warnings {
			texts += finding.Text + "\n"
		}
		return texts
	}
	if got := warnings("n1", 1); got != "" {
		t.Errorf("got warnings %s, want none", got)
	}
	if got := warnings("n2", 2); !strings.Contains(got, "share the host path /srv/uploads") || !strings.Contains(got, "db writes volume data") {
		t.Errorf("got warnings %s, want one for the host path and one for the volume", got)
	}
}

func TestScaleWarnsOfAnonymousDataThatItDeletes(t *testing.T) {
	stack := &swarm.Stack{Services: []swarm.Service{{Name: "db", Mode: swarm.Replicated, Replicas: 3, Image: swarm.ImageFacts{Volumes: []string{"/data"}}}}}
	s := Snapshot{Content: func(swarm.Digest) (*swarm.Stack, bool) { return stack, true }, Tasks: map[swarm.StackName][]swarm.Task{}}
	for _, slot := range []int{1, 1, 2, 3} {
		s.Tasks["shop"] = append(s.Tasks["shop"], swarm.Task{Service: "shop/db", Slot: slot, Status: swarm.TaskStatus{Healthy: time.Unix(1, 0)}})
	}
	record := swarm.StackRecord{Name: "shop", Accepted: swarm.Rendered{Content: "v1"}}
	for replicas, want := range []int{0, 1, 1, 0, 0} {
		if got := s.ScaleWarnings(record, map[string]int{"db": replicas}); len(got) != want {
			t.Errorf("%d replicas: got %v, want %d warnings", replicas, got, want)
		}
	}
}
