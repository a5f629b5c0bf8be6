package placement

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func withVolume(name string, replicas int) swarm.Service {
	mounts := []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}
	return swarm.Service{Name: name, Spec: swarm.Digest(name), Mode: swarm.Replicated, Replicas: replicas, Task: swarm.TaskSpec{Mounts: mounts}}
}

func day(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }

func dbTask(slot int, node swarm.NodeID, state swarm.TaskState, created int) swarm.Task {
	return swarm.Task{Service: "shop/db", Spec: "db", Slot: slot, Node: node, Created: day(created), Status: swarm.TaskStatus{State: state}}
}

func TestASlotUsesOnlyItsOwnCopy(t *testing.T) {
	copies := func(slots ...swarm.SlotSet) (kept []swarm.KeptVolume) { // on a, b, …; the last is the oldest
		for i, set := range slots {
			kept = append(kept, swarm.KeptVolume{ID: "shop/data", Node: swarm.NodeID(rune('a' + i)), Slots: set, Created: day(9 - i)})
		}
		return kept
	}
	db, sidecar := withVolume("db", 3), withVolume("backup", 1)
	web := db
	db.Task.Image, db.Task.Mounts = "redis", []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}
	member, job, bySlot, sidecarBySlot := db, db, withVolume("db", 3), withVolume("backup", 3)
	member.Quorum, job.Mode = "db", swarm.ReplicatedJob
	bySlot.Task.Mounts[0].Subpath, sidecarBySlot.Task.Mounts[0].Subpath = "data-{{.Task.Slot}}", "data-{{.Task.Slot}}"
	type services = []swarm.Service
	type tasks = []swarm.Task
	for _, c := range []struct {
		claim    string
		services services
		slot     int
		tasks    tasks
		kept     []swarm.KeptVolume
		want     string
	}{
		{"the first replica creates the volume", services{db}, 1, nil, nil, "[]"},
		{"a replica returns without any history", services{db}, 2, nil, copies("1", "3", "2"), "[c]"},
		{"the record outranks the history", services{db}, 2, tasks{dbTask(2, "a", swarm.TaskStopped, 1)}, copies("1", "2"), "[b]"},
		{"replicas that share a copy return to it", services{db}, 3, nil, copies("1,3", "2"), "[a]"},
		{"a new replica leaves a stopped one its copy", services{db}, 2, nil, copies("1", "3"), "[]"},
		{"so does the first, after a release", services{db}, 1, tasks{dbTask(1, "z", swarm.TaskFailed, 1)}, copies("2"), "[]"},
		{"a new replica takes a copy without a slot", services{db}, 2, nil, copies("1", ""), "[b]"},
		{"the first takes the oldest of those", services{db}, 1, nil, copies("", ""), "[b]"},
		{"before adoption, a replica returns to its last node", services{db}, 1,
			tasks{dbTask(1, "a", swarm.TaskFailed, 5), dbTask(1, "b", swarm.TaskFailed, 1)}, copies("", ""), "[a]"},
		{"before adoption, a new replica leaves others theirs", services{db}, 3,
			tasks{dbTask(1, "a", swarm.TaskHealthy, 1), dbTask(2, "b", swarm.TaskStopped, 1)}, copies("", ""), "[]"},
		{"a sole replica in slot 2 hands its data to slot 1", services{withVolume("db", 1)}, 1, tasks{dbTask(2, "a", swarm.TaskStopped, 1)}, copies(""), "[a]"},
		{"replicas that are no database share a volume", services{web}, 3, nil, copies("1"), "[a]"},
		{"but keep a separate copy", services{web}, 2, nil, copies("1", "2"), "[b]"},
		{"a volume of two services is shared", services{db, sidecar}, 3, nil, copies("1"), "[a]"},
		{"a sidecar follows its slot", services{sidecar, db}, 1, nil, copies("1", "2"), "[a]"},
		{"members of a quorum do not share", services{member, sidecar}, 3, nil, copies("1"), "[]"},
		{"nor do replicas with a directory each", services{bySlot, sidecarBySlot}, 3, nil, copies("1"), "[]"},
		{"the replicas of a job use one copy in turn", services{job}, 2, nil, copies("1"), "[a]"},
	} {
		stackView := reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: &swarm.Stack{Services: c.services}, Tasks: c.tasks}
		task := swarm.Task{Service: swarm.NewServiceID("shop", c.services[0].Name), Slot: c.slot}
		var nodes []swarm.NodeID
		for _, volume := range usableVolumes(stackView, c.services[0], task, "shop/data", c.kept, nil) {
			nodes = append(nodes, volume.Node)
		}
		if got := fmt.Sprint(nodes); got != c.want {
			t.Errorf("%s: slot %d may go to %s, want %s", c.claim, c.slot, got, c.want)
		}
	}
}

func TestSlotsAreAdoptedOnceAndOutliveTheTasks(t *testing.T) {
	d := newDepot(t)
	placer := New(Config{Store: d.store, Claims: func(*store.View, swarm.Task) *swarm.Claims { return nil }})
	for _, id := range []swarm.NodeID{"n1", "n2", "n3", "n4"} {
		d.propose(store.Command{PutNode: &swarm.Node{ID: id, State: swarm.NodeReady, Availability: swarm.NodeActive}})
	}
	d.accept("shop")
	record, _ := d.store.View().Stack("shop")
	decide := store.Decide{Decision: swarm.Decision{Stack: "shop", Version: record.Version}}
	write := func(volumes ...swarm.KeptVolume) {
		decide.Volumes = volumes
		d.propose(store.Command{Decide: &decide})
	}
	write(swarm.KeptVolume{ID: "shop/data", Node: "n1"}, swarm.KeptVolume{ID: "shop/data", Node: "n3"})
	stackView := reconciler.View{Record: record, Accepted: &swarm.Stack{Services: []swarm.Service{withVolume("db", 4)}}, Tasks: []swarm.Task{
		dbTask(1, "n3", swarm.TaskHealthy, 1), dbTask(3, "n3", swarm.TaskHealthy, 1), dbTask(4, "n3", swarm.TaskFailed, 1), dbTask(4, "n1", swarm.TaskStopped, 2),
	}}
	write(placer.AdoptSlots(d.store.View(), stackView)...)
	if again := placer.AdoptSlots(d.store.View(), stackView); len(again) > 0 {
		t.Errorf("a second adoption writes %v", again)
	}

	stackView.Tasks = nil
	next := store.Decide{Decision: decide.Decision}
	for slot := 1; slot <= 4; slot++ {
		next.Decision.Create = append(next.Decision.Create, swarm.Task{ID: swarm.TaskID(fmt.Sprint("shop/db.", slot)), Service: "shop/db", Spec: "db", Slot: slot})
	}
	placer.placeTasks(d.store.View(), stackView, &next)
	d.propose(store.Command{Decide: &next})
	got := ""
	for _, task := range next.Decision.Create {
		got += string(task.Node) + " "
	}
	for _, v := range d.store.View().CopiesOf("shop/data") {
		got += fmt.Sprintf("[%s: %s]", v.Node, v.Slots)
	}
	if want := "n3 n3 n3 n1 [n1: 4][n3: 1-3]"; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func TestARollbackReturnsToTheCopyThatTheReplicaWrote(t *testing.T) {
	db, failed := withVolume("db", 1), dbTask(1, "a", swarm.TaskFailed, 2)
	failed.Spec = "without the volume"
	stackView := reconciler.View{
		Record: swarm.StackRecord{Name: "shop"}, Tasks: []swarm.Task{dbTask(1, "b", swarm.TaskStopped, 1), failed},
		Healthy:  &swarm.Stack{Services: []swarm.Service{db}},
		Accepted: &swarm.Stack{Services: []swarm.Service{{Name: "db", Spec: failed.Spec}}},
	}
	split := []swarm.KeptVolume{{ID: "shop/data", Node: "a", Slots: "1"}, {ID: "shop/data", Node: "b", Slots: "1"}}
	if got := usableVolumes(stackView, db, failed, "shop/data", split, nil); len(got) != 1 || got[0].Node != "b" {
		t.Errorf("got %v, want the copy on b", got)
	}
}
