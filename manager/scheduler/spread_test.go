package scheduler_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/swarm"
)

var byZone = []string{"node.labels.zone"}

// zoned returns nodes whose zone is the first letter of their ID.
func zoned(ids ...swarm.NodeID) (nodes []swarm.Node) {
	for _, id := range ids {
		nodes = append(nodes, labelled(id, "zone="+string(id[0])))
	}
	return nodes
}

func TestZonesWithAsManyReplicasAreComparedByTheirNodes(t *testing.T) {
	wanted := replicas(3, func(w *scheduler.Wanted) { w.Spread = byZone })
	if got := shows(clusterOf(zoned("a1", "b1", "b2")).Place(wanted, nil)); got != "a1:1 b1:1 b2:1" {
		t.Errorf("placed on %s", got)
	}
}

func TestGroupMembersTakeDifferentNodesThenZonesWhateverTheLoad(t *testing.T) {
	for members, want := range map[int]string{2: "a1:1 b1:1", 4: "a1:1 b1:1 b2:1 b3:1"} {
		var peers []swarm.ServiceID
		for i := range members {
			peers = append(peers, swarm.ServiceID(fmt.Sprintf("db/member%d", i)))
		}
		var wanted []scheduler.Wanted
		for _, id := range peers {
			wanted = append(wanted, scheduler.Wanted{Task: swarm.TaskID(id), Service: id, Slot: 1, Peers: peers, Spread: byZone})
		}
		busy := scheduler.Occupant{Service: "blog/web", Node: "a1"}
		if got := shows(clusterOf(zoned("a1", "b1", "b2", "b3"), busy, busy, busy).Place(wanted, nil)); got != want {
			t.Errorf("%d members are on %s, want %s", members, got, want)
		}
	}
}

func TestReplacementWaitsRatherThanLeaveItsZoneEmpty(t *testing.T) {
	c := clusterOf(zoned("a1", "a2", "b1"),
		scheduler.Occupant{Service: "shop/web", Node: "a1"}, scheduler.Occupant{Task: "old", Service: "shop/web", Node: "b1"})
	place := func(r scheduler.Replacement) scheduler.Placement {
		return c.Place([]scheduler.Wanted{web(func(w *scheduler.Wanted) { w.Spread, w.MaxPerNode, w.Replaces = byZone, 1, &r })}, nil)[0]
	}
	if p := place(scheduler.Replacement{Task: "old"}); p.Node != "a2" {
		t.Errorf("a replacement that cannot wait got %+v", p)
	}
	if p := place(scheduler.Replacement{Task: "old", Waits: true}); p.Node != "" || !strings.Contains(p.Reason, "spread worse") {
		t.Errorf("a replacement that can wait got %+v", p)
	}
	if p := place(scheduler.Replacement{Task: "old", Waits: true, FallsBack: true}); p.Node != "b1" || p.NoRoom == "" {
		t.Errorf("a replacement that falls back to stop-first got %+v", p)
	}
}

func TestSupersededTaskCountsForCapacityButNotForSpread(t *testing.T) {
	c := clusterOf(zoned("a1", "b1"),
		scheduler.Occupant{Task: "old", Service: "shop/web", Node: "a1", Claims: &swarm.Claims{Resources: swarm.Resources{Memory: 3 << 30}}},
		scheduler.Occupant{Service: "blog/web", Node: "b1"})
	for memory, want := range map[int64]string{1 << 30: "a1:1", 2 << 30: "b1:1"} {
		w := web(func(w *scheduler.Wanted) {
			w.Reservations.Memory, w.Replaces = memory, &scheduler.Replacement{Superseded: []swarm.TaskID{"old"}}
		})
		if got := shows(c.Place([]scheduler.Wanted{w}, nil)); got != want {
			t.Errorf("a task that reserves %d bytes is on %s, want %s", memory, got, want)
		}
	}
}

func TestReplicaFollowsTheNewVolumeOfItsOwnNumber(t *testing.T) {
	shared := func(w *scheduler.Wanted) { w.NewVolumes = []swarm.VolumeID{"shop/data"} }
	sidecars := replicas(3, shared, func(w *scheduler.Wanted) { w.Service = "shop/sidecar" })
	sidecars[0], sidecars[2] = sidecars[2], sidecars[0]
	placed := clusterOf(zoned("a1", "b1", "c1")).Place(append(replicas(3, shared), sidecars...), nil)
	for i, sidecar := range sidecars {
		if got, want := placed[3+i].Node, placed[sidecar.Slot-1].Node; got != want {
			t.Errorf("sidecar.%d is on %s, and web.%[1]d on %[3]s", sidecar.Slot, got, want)
		}
	}
}
