package status

import (
	"strings"
	"testing"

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
	if got := warnings("n2", 2); !strings.Contains(got, "share the host path /srv/uploads") || strings.Contains(got, "db") {
		t.Errorf("got warnings %s, want only one for the host path", got)
	}
}

func TestSeparateCopiesOfASharedVolumeAreReported(t *testing.T) {
	web := swarm.Service{Name: "web", Mode: swarm.Replicated, Replicas: 2}
	web.Task.Mounts = []swarm.Mount{{Kind: swarm.MountVolume, Source: "uploads", Target: "/uploads"}}
	stack := &swarm.Stack{Services: []swarm.Service{web}}
	s := Snapshot{
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return stack, true },
		Volumes: []swarm.KeptVolume{{ID: "shop/uploads", Node: "n1", Slots: "2"}, {ID: "shop/uploads", Node: "n2", Slots: "1"}},
	}
	record := swarm.StackRecord{Name: "shop", Accepted: swarm.Rendered{Content: "v1"}}
	if got := s.StackOf(record).Warnings; len(got) != 1 || !strings.Contains(got[0].Text, "gitswarm volume rm shop/uploads --node n1") {
		t.Errorf("got warnings %v, want one that removes the copy of replica 2", got)
	}
	for replicas, want := range []int{0, 1, 0, 0} {
		if got := s.ScaleWarnings(record, map[string]int{"web": replicas}); len(got) != want {
			t.Errorf("%d replicas: got %v, want %d warnings", replicas, got, want)
		}
	}

	stack.Services[0].MaxPerNode = 1
	if got := s.StackOf(record).Warnings; len(got) > 0 {
		t.Errorf("got warnings %v for replicas that are meant to be apart", got)
	}
	stack.Services[0].Replicas = 1
	if got := s.ScaleWarnings(record, map[string]int{"web": 2}); len(got) != 1 || !strings.Contains(got[0].Text, "EMPTY /uploads") {
		t.Errorf("got %v, want a warning that the new replica starts empty", got)
	}
}

func TestScalingADatabaseInItsImagesVolumeNeedsConfirmation(t *testing.T) {
	for _, tt := range []struct {
		image, dir string
		warnings   int
	}{{"postgres:17", "/var/lib/postgresql/data", 1}, {"redis:8", "/data", 1}, {"example/web:1", "/data", 0}} {
		service := swarm.Service{Name: "app", Mode: swarm.Replicated, Replicas: 1, Task: swarm.TaskSpec{Image: tt.image}}
		service.Image.Volumes = []string{tt.dir}
		stack := swarm.Stack{Name: "shop", Services: []swarm.Service{service}}.WithImplicitVolumes()
		s := Snapshot{Content: func(swarm.Digest) (*swarm.Stack, bool) { return &stack, true }}
		got := s.ScaleWarnings(swarm.StackRecord{Name: "shop", Accepted: swarm.Rendered{Content: "v1"}}, map[string]int{"app": 2})
		if len(got) != tt.warnings || len(got) > 0 && !strings.Contains(got[0].Text, "EMPTY "+tt.dir) {
			t.Errorf("%s: got %v, want %d warnings about the empty directory", tt.image, got, tt.warnings)
		}
	}
}
