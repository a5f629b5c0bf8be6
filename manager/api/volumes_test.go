package api

import (
	"context"
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control/backend"
	"github.com/gitswarm/gitswarm/swarm"
)

// rejoinedView has a node that left the cluster and joined again with the same hostname.
type rejoinedView struct{ View }

func (rejoinedView) Nodes() []swarm.Node {
	w1 := swarm.NodeDescription{Hostname: "w1"}
	return []swarm.Node{{ID: "old", State: swarm.NodeDown, Description: w1}, {ID: "new", State: swarm.NodeReady, Description: w1}}
}

type fakeAdopter struct {
	backend.Unsupported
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

// fakeWorker is a worker that has the data of some volumes.
type fakeWorker struct {
	backend.Unsupported
	Machine
	volumes []swarm.VolumeID
	dirs    []string
	left    bool
}

func (*fakeWorker) Standing() Standing                   { return Standing{Membership: IsWorker, Node: "w1"} }
func (f *fakeWorker) Volumes() ([]swarm.VolumeID, error) { return f.volumes, nil }

func (f *fakeWorker) DataDirectories() []string { return f.dirs }

func (f *fakeWorker) Leave(context.Context, bool, string) error {
	f.left = true
	return nil
}

func TestANodeWithVolumesLeavesOnlyByForce(t *testing.T) {
	for _, test := range []struct {
		volumes     []swarm.VolumeID
		force, left bool
		says        string
	}{
		{nil, false, true, "this node left the cluster"},
		{[]swarm.VolumeID{"shop/pg"}, false, false, "has the data of these volumes: shop/pg"},
		{[]swarm.VolumeID{"shop/pg"}, true, true, "the cluster has lost volume shop/pg"},
	} {
		worker := &fakeWorker{volumes: test.volumes}
		s := &Server{Config: Config{Machine: worker}}
		done, err := s.leave(t.Context(), &struct{ Body leaveBody }{leaveBody{Force: test.force}})
		if said := fmt.Sprint(done, err); worker.left != test.left || !strings.Contains(said, test.says) {
			t.Errorf("%+v: left = %t, answer = %s", test, worker.left, said)
		}
	}
}

func TestANodeWithADatabaseInAHostDirectoryLeavesOnlyByForce(t *testing.T) {
	for _, force := range []bool{false, true} {
		worker := &fakeWorker{dirs: []string{"/srv/pg"}}
		s := &Server{Config: Config{Machine: worker}}
		done, err := s.leave(t.Context(), &struct{ Body leaveBody }{leaveBody{Force: force}})
		if said := fmt.Sprint(done, err); worker.left != force || !strings.Contains(said, "/srv/pg") {
			t.Errorf("force = %t: left = %t, answer = %s", force, worker.left, said)
		}
	}
}

// renamedView has a volume that was created as shop/data, and is store/data now.
type renamedView struct {
	View
	backend.EmptyView
}

func (renamedView) VolumeNames() []swarm.VolumeName {
	return []swarm.VolumeName{{ID: "shop/data", Name: "store/data", Former: []swarm.VolumeID{"db/data"}}}
}

func TestUndoRefusesAFormerName(t *testing.T) {
	s := &Server{Config: Config{View: func() View { return renamedView{} }}}
	for name, refused := range map[string]bool{"shop/data": true, "db/data": true, "store/data": false, "blog/data": false} {
		_, err := s.undoVolume(t.Context(), &struct{ Body asideBody }{asideBody{Volume: name}})
		if strings.Contains(fmt.Sprint(err), "has become store/data") != refused {
			t.Errorf("undo %s: got %v, want refused = %t", name, err, refused)
		}
	}
}
