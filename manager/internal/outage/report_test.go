package outage

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/control/outageplan"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

var noon = time.Date(2027, 1, 5, 12, 0, 0, 0, time.UTC)

// shop returns a cluster in which each service runs one replica on w1.
func shop(services ...swarm.Service) status.Snapshot {
	revision := swarm.Rendered{Content: "sha256:1"}
	s := status.Snapshot{
		Now: noon, Tasks: map[swarm.StackName][]swarm.Task{},
		Stacks:  []swarm.StackRecord{{Name: "shop", Accepted: revision, Healthy: revision}},
		Nodes:   []swarm.Node{{ID: "w1", State: swarm.NodeReady}, {ID: "w2", State: swarm.NodeReady}, {ID: "w3", State: swarm.NodeReady}},
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return &swarm.Stack{Name: "shop", Services: services}, true },
	}
	for _, service := range services {
		s.Tasks["shop"] = append(s.Tasks["shop"], swarm.Task{
			Service: swarm.NewServiceID("shop", service.Name), Slot: 1, Node: "w1", Desired: swarm.DesiredRun,
			Status: swarm.TaskStatus{State: swarm.TaskHealthy, Started: noon},
		})
	}
	return s
}

// without compares a cluster with one in which nodes are down and nothing has reacted. The manager is w3.
func without(before status.Snapshot, nodes ...swarm.NodeID) outageplan.Prediction {
	after := before
	after.Nodes = slices.Clone(before.Nodes)
	for i := range after.Nodes {
		if slices.Contains(nodes, after.Nodes[i].ID) {
			after.Nodes[i].State = swarm.NodeDown
		}
	}
	return Compare(outageplan.Request{Nodes: nodes}, ManagersOf([]swarm.NodeID{"w3"}, after.Nodes), before, after)
}

func TestVolumeFallsBackToTheNewestCopyThatSurvives(t *testing.T) {
	s := shop()
	s.Volumes = []swarm.KeptVolume{{ID: "shop/data", Node: "w1", Slots: "1"}}
	for i, node := range []swarm.NodeID{"w3", "w2", "w1"} {
		began := noon.Add(time.Duration(i-5) * time.Hour)
		s.Backups = append(s.Backups, swarm.Backup{Volume: "shop/data", From: "w1", Slots: "1", Node: node, Began: began, Ended: began})
	}
	for want, nodes := range map[string][]swarm.NodeID{
		"the last 4h of writes": {"w1"}, "the last 5h of writes": {"w1", "w2"}, "everything": {"w1", "w2", "w3"},
	} {
		if p := without(s, nodes...); len(p.Data) != 1 || !strings.HasPrefix(p.Data[0].Summary, want) || p.Survives {
			t.Errorf("without %s: %+v, want the loss of %s", nodes, p, want)
		}
	}
}

func TestBackupOfAnotherReplicaDoesNotCount(t *testing.T) {
	s := shop()
	s.Volumes = []swarm.KeptVolume{{ID: "shop/data", Node: "w1", Slots: "1"}, {ID: "shop/data", Node: "w2", Slots: "2"}}
	s.Backups = []swarm.Backup{{Volume: "shop/data", From: "w2", Slots: "2", Node: "w3", Began: noon, Ended: noon}}
	for node, want := range map[swarm.NodeID]outageplan.Recovery{"w1": outageplan.Lost, "w2": outageplan.ByBackup} {
		if p := without(s, node); len(p.Data) != 1 || p.Data[0].Recovery != want {
			t.Errorf("without %s: %+v, want the recovery %q", node, p.Data, want)
		}
	}
}

func TestHostDirectoriesAndImagesWithoutACopyAreReported(t *testing.T) {
	s := shop(swarm.Service{Name: "db", Task: swarm.TaskSpec{Mounts: []swarm.Mount{
		{Kind: swarm.MountBind, Source: "/srv/db"}, {Kind: swarm.MountBind, Source: "/srv/ro", ReadOnly: true},
	}}})
	users := []swarm.ServiceID{"shop/db"}
	s.Images = []swarm.ClusterImage{
		{Repository: "pushed", Pushed: true, Nodes: []swarm.NodeID{"w1"}, Services: users},
		{Repository: "built", Nodes: []swarm.NodeID{"w1"}, Services: users},
		{Repository: "copied", Pushed: true, Nodes: []swarm.NodeID{"w1", "w2"}, Services: users},
	}
	var got []string
	for _, d := range without(s, "w1").Data {
		got = append(got, d.Name+" "+string(d.Recovery))
	}
	if want := []string{"shop/db.1:/srv/db none", "pushed none", "built rebuild"}; !slices.Equal(got, want) {
		t.Errorf("data = %q, want %q", got, want)
	}
}

func TestHostDirectoryIsListedOnceWithItsBackup(t *testing.T) {
	s := shop(swarm.Service{Name: "db", Task: swarm.TaskSpec{Mounts: []swarm.Mount{
		{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}, {Kind: swarm.MountBind, Source: "/srv/db/wal", Target: "/wal"},
	}}})
	s.Volumes = []swarm.KeptVolume{{ID: "removed/@srv@old", Node: "w1"}, {ID: "shop/@srv@db", Node: "w1"}}
	s.Backups = []swarm.Backup{{Volume: "shop/@srv@db", From: "w1", Node: "w3", Began: noon, Ended: noon}}
	if data := without(s, "w1").Data; len(data) != 1 || data[0].Recovery != outageplan.ByBackup {
		t.Errorf("data = %+v, want only the volume, with its backup", data)
	}
}

func TestLeasedServiceStopsWithTheManagersQuorum(t *testing.T) {
	p := without(shop(swarm.Service{Name: "db", Task: swarm.TaskSpec{Leased: true}}, swarm.Service{Name: "web"}), "w3")
	if len(p.Services) != 1 || p.Services[0].Service != "shop/db" || p.Services[0].Outcome != outageplan.Down || !strings.Contains(p.Services[0].Summary, "lease") {
		t.Errorf("services = %+v, want only shop/db, down for lack of a lease", p.Services)
	}
}
