package manager

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// siteWithMembers is siteWithDisks with a second stack, "db", which starts while the given nodes are paused.
func siteWithMembers(t *testing.T, compose string, paused ...swarm.NodeID) (*site, *fakeDisks) {
	s, d := siteWithDisks(t, "")
	for _, node := range paused {
		must(t, s.manager.SetAvailability(t.Context(), node, swarm.NodePaused, "ana"))
	}
	s.push(map[string]string{"db/compose.yaml": compose})
	s.synced()
	s.healthy("db")
	for _, node := range paused {
		must(t, s.manager.SetAvailability(t.Context(), node, swarm.NodeActive, "ana"))
	}
	s.until("the volumes have stamps", func(v *store.View) bool {
		return !slices.ContainsFunc(v.VolumesOf("db"), func(v swarm.KeptVolume) bool { return v.Stamp.UID == "" || v.StampState != swarm.StampWritten })
	})
	return s, d
}

const slotMembers = `services:
  m:
    image: REGISTRY/web:1
    volumes: ['data:/data']
    deploy: {replicas: 3, update_config: {monitor: 0s}}
    x-gitswarm: {quorum: true}
volumes: {data: {name: "data-{{.Task.Slot}}"}}
`

// namedMembers returns a stack with one service for each member.
func namedMembers(extension string) string {
	text := "volumes: {d1: {}, d2: {}, d3: {}}\nservices:\n"
	for i := 1; i <= 3; i++ {
		text += fmt.Sprintf("  m%d: {image: 'REGISTRY/web:1', command: [--peers, 'm1,m2,m3'], volumes: ['d%[1]d:/data'], "+
			"deploy: {update_config: {monitor: 0s}}, x-gitswarm: {%s}}\n", i, extension)
	}
	return text
}

// serving returns the healthy task of each member, by its name.
func serving(v *store.View) map[string]swarm.Task {
	tasks := make(map[string]swarm.Task)
	for _, task := range v.Tasks("db") {
		if task.Status.State == swarm.TaskHealthy && task.Desired == swarm.DesiredRun {
			tasks[swarm.SlotName(task.Service.Name(), task.Slot)] = task
		}
	}
	return tasks
}

func (s *site) joinWithDisk(id swarm.NodeID) {
	s.join(id)
	s.until("the node has reported its level", func(v *store.View) bool { return s.manager.volumes.CanSync(v, id) })
}

func TestOneSlotLeavesASharedCopyWhileTheOthersRun(t *testing.T) {
	s, d := siteWithMembers(t, slotMembers, "w2", "w3")
	before := serving(s.config.Store.View())
	_, err := s.manager.MoveVolume(t.Context(), "db/data", "", "w2", "ana")
	s.refuses(err, "would stop together")

	d.locked(func() {
		files := d.volumes[onNode{"n1", "db/data"}]
		files.data = "rows"
		d.volumes[onNode{"n1", "db/data"}] = files
	})
	_, err = s.manager.MoveSlot(t.Context(), "db/data", 2, "n1", "w2", "ana")
	must(t, err)
	s.until("m.2 runs on w2", func(v *store.View) bool { return serving(v)["m.2"].Node == "w2" })
	d.await("the new copy has the data and its own stamp", func() bool {
		old, own := d.volumes[onNode{"n1", "db/data"}], d.volumes[onNode{"w2", "db/data"}]
		return own.data == "rows" && own.Stamp.UID != old.Stamp.UID
	})
	view := s.config.Store.View()
	if now := serving(view); now["m.1"].ID != before["m.1"].ID || now["m.3"].ID != before["m.3"].ID {
		t.Errorf("the other members were restarted: %v", now)
	}
	if c := view.CopiesOf("db/data"); len(c) != 2 || !c[0].Current() || c[0].Slots != "1,3" || !c[1].Current() || c[1].Slots != "2" {
		t.Errorf("copies = %+v, want slots 1 and 3 on n1 and slot 2 on w2", c)
	}

	_, err = s.manager.MoveSlot(t.Context(), "db/data", 3, "n1", "w2", "ana")
	s.refuses(err, "already has its own volume")
	_, err = s.manager.MoveSlot(t.Context(), "db/data", 2, "w2", "w3", "ana")
	must(t, err)
	s.until("m.2 has taken its whole copy to w3", func(v *store.View) bool {
		c := v.CopiesOf("db/data")
		return serving(v)["m.2"].Node == "w3" && c[1].Moved() && c[2].Slots == "2"
	})
}

func TestDrainLeavesAMemberThatWouldJoinAnother(t *testing.T) {
	for name, compose := range map[string]string{"replicas": slotMembers, "services": namedMembers("quorum: db"), "look-alikes": namedMembers("")} {
		t.Run(name, func(t *testing.T) {
			s, _ := siteWithMembers(t, compose)
			if count := replicas(s.config.Store.View(), "db"); len(count) != 3 {
				t.Fatalf("the members start on %v", count)
			}
			moves, stops := s.manager.PlanDrainMoves(t.Context(), "w2", nil, s.manager.MustStop(t.Context(), "w2"))
			if len(moves) > 0 || len(stops) != 1 || !strings.Contains(stops[0], "has one of its peers") {
				t.Errorf("moves = %q, stops = %q; want the member to stay", moves, stops)
			}
			s.drain("w2")
			s.until("the member has stopped", func(v *store.View) bool { return len(serving(v)) == 2 })
			must(t, s.manager.SetAvailability(t.Context(), "w2", swarm.NodeActive, "ana"))
			s.until("each node has a member", func(v *store.View) bool { return len(replicas(v, "db")) == 3 })
		})
	}
}

func TestDrainPrefersAZoneWithoutAMember(t *testing.T) {
	s, _ := siteWithMembers(t, namedMembers("quorum: db"))
	s.joinWithDisk("w4")
	s.joinWithDisk("w5")
	for node, zone := range map[swarm.NodeID]string{"n1": "a", "w2": "b", "w3": "c", "w4": "a", "w5": "b"} {
		must(t, s.manager.Label(t.Context(), node, map[string]string{"zone": zone}, nil, "ana"))
	}
	if moves, _ := s.manager.PlanDrainMoves(t.Context(), "w2", nil, nil); len(moves) != 1 || !strings.HasSuffix(moves[0], " to w5") {
		t.Errorf("moves = %q, want one to w5", moves)
	}
	if moves, _ := s.manager.PlanDrainMoves(t.Context(), "w3", []swarm.NodeID{"w2", "w3"}, nil); len(moves) != 1 || !strings.HasSuffix(moves[0], " to w4") {
		t.Errorf("after w2, moves = %q, want one to w4", moves)
	}
}

func TestDrainedNodesTakeTurnsWithTheirMembers(t *testing.T) {
	s, d := siteWithMembers(t, namedMembers("quorum: db"))
	s.joinWithDisk("w4")
	s.joinWithDisk("w5")
	final := d.pauseAt(string(swarm.SyncFinal))
	s.drain("w2")
	resume := final() // its member has stopped
	live := d.pauseAt(string(swarm.SyncLive))
	s.drain("w3")
	live() <- nil
	s.push(map[string]string{"blog/compose.yaml": web("1", "")})
	s.healthy("blog") // the mover and the reconciler have had their chance
	if up := serving(s.config.Store.View()); len(up) != 2 {
		t.Errorf("%d members serve while one moves, want 2", len(up))
	}
	resume <- nil
	s.until("both have moved", func(v *store.View) bool {
		if len(serving(v)) < 2 {
			t.Fatal("the quorum was lost")
		}
		count := replicas(v, "db")
		return count["n1"] == 1 && count["w4"] == 1 && count["w5"] == 1
	})
}
