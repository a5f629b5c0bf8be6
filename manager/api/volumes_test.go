package api

import (
	"context"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// rejoinedView has a node that left the cluster and joined again with the same hostname.
type rejoinedView struct{ View }

func (rejoinedView) Nodes() []swarm.Node {
	w1 := swarm.NodeDescription{Hostname: "w1"}
	return []swarm.Node{{ID: "old", State: swarm.NodeDown, Description: w1}, {ID: "new", State: swarm.NodeReady, Description: w1}}
}

type fakeAdopter struct {
	Volumes
	node swarm.NodeID
}

func (f *fakeAdopter) AdoptVolume(_ context.Context, _ swarm.VolumeID, node swarm.NodeID, _ string) (swarm.NodeID, error) {
	f.node = node
	return "", nil
}

func TestAdoptAcceptsHostnameOfRejoinedNode(t *testing.T) {
	volumes := &fakeAdopter{}
	s := &Server{Config: Config{View: func() View { return rejoinedView{} }, Volumes: volumes}}
	_, err := s.adoptVolume(t.Context(), &struct{ Body adoptBody }{adoptBody{Volume: "shop/data", Node: "w1"}})
	if err != nil || volumes.node != "new" {
		t.Errorf("adopted the files on %q with error %v, want those on the node that is up", volumes.node, err)
	}
}
