package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestImageWithTooFewCopiesIsAProblem(t *testing.T) {
	a, b := swarm.Node{ID: "a", State: swarm.NodeReady}, swarm.Node{ID: "b", State: swarm.NodeReady}
	down := swarm.Node{ID: "b", State: swarm.NodeDown}
	shop := []swarm.StackRecord{{Name: "shop"}}
	for name, test := range map[string]struct {
		nodes  []swarm.Node
		stacks []swarm.StackRecord
		want   string
	}{
		"two copies":      {[]swarm.Node{a, b}, shop, ""},
		"a single node":   {[]swarm.Node{a}, shop, ""},
		"one copy":        {[]swarm.Node{a, down}, shop, "only one node"},
		"no copy":         {[]swarm.Node{down}, shop, "push it again"},
		"a preview":       {[]swarm.Node{down}, []swarm.StackRecord{{Name: "shop", Preview: &swarm.Preview{}}}, ""},
		"invisible stack": {[]swarm.Node{down}, nil, ""},
	} {
		s := Snapshot{Nodes: test.nodes, Stacks: test.stacks, Images: []swarm.ClusterImage{{
			Repository: "web", Pushed: true, Nodes: []swarm.NodeID{"a", "b"}, Services: []swarm.ServiceID{"shop/web", "shop/worker"},
		}}}
		s.Content = func(swarm.Digest) (*swarm.Stack, bool) { return nil, false }
		got := s.dataProblems()
		if len(got) != min(len(test.want), 1) || len(got) == 1 && (got[0].Subject != "web" || !strings.Contains(got[0].Text, test.want)) {
			t.Errorf("%s: got %v, want %q", name, got, test.want)
		}
	}
}

func TestLostImageShowsWhyItsRebuildFails(t *testing.T) {
	s := awaitingBuild(swarm.Build{State: swarm.BuildQueued, Error: "the git server is down"})
	s.Stacks[0].Accepted.Content = "deployed"
	s.Images = []swarm.ClusterImage{{Repository: "web", Services: []swarm.ServiceID{"shop/web"}}}
	s.Content = func(swarm.Digest) (*swarm.Stack, bool) {
		return &swarm.Stack{Name: "shop", Services: []swarm.Service{{Name: "web", BuildID: "web"}}}, true
	}
	if got := s.dataProblems(); len(got) != 1 || !strings.Contains(got[0].Text, "git server is down") {
		t.Errorf("got %v, want the cause", got)
	}
}
