package placement

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestASlotStaysWithItsVolume(t *testing.T) {
	at := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	ran := func(slot int, node swarm.NodeID, state swarm.TaskState, minute int) swarm.Task {
		return swarm.Task{Service: "shop/db", Slot: slot, Node: node, Created: at.Add(time.Duration(minute) * time.Minute), Status: swarm.TaskStatus{State: state}}
	}
	service := func(name string) swarm.Service {
		return swarm.Service{Name: name, Mode: swarm.Replicated, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}}}
	}
	on := func(nodes ...swarm.NodeID) (kept []swarm.KeptVolume) {
		for _, node := range nodes {
			kept = append(kept, swarm.KeptVolume{ID: "shop/data", Node: node})
		}
		return kept
	}
	for _, c := range []struct {
		claim string
		slot  int
		tasks []swarm.Task
		kept  []swarm.KeptVolume
		other bool // another service mounts it as well
		want  string
	}{
		{"one that never ran, and no volume, makes one", 1, nil, nil, false, "[]"},
		{"one that ran goes back", 1, []swarm.Task{ran(1, "a", swarm.TaskFailed, 0)}, on("a", "b"), false, "[a]"},
		{"to where it ran last", 1, []swarm.Task{ran(1, "b", swarm.TaskFailed, 5), ran(1, "a", swarm.TaskFailed, 0)}, on("a", "b"), false, "[b]"},
		{"unless that volume was released", 1, []swarm.Task{ran(1, "a", swarm.TaskFailed, 0)}, on("b"), false, "[b]"},
		{"a new one leaves other slots theirs", 3, []swarm.Task{ran(1, "a", swarm.TaskHealthy, 0), ran(2, "b", swarm.TaskHealthy, 0)}, on("a", "b"), false, "[]"},
		{"a new one takes what an earlier slot left", 3, []swarm.Task{ran(1, "a", swarm.TaskHealthy, 0)}, on("a", "b"), false, "[b]"},
		{"what another service mounts too is shared", 3, []swarm.Task{ran(1, "a", swarm.TaskHealthy, 0)}, on("a"), true, "[a]"},
	} {
		stack := &swarm.Stack{Services: []swarm.Service{service("db")}}
		if c.other {
			stack.Services = append(stack.Services, service("backup"))
		}
		stackView := reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: stack, Tasks: c.tasks}
		var nodes []swarm.NodeID
		for _, volume := range usableVolumes(stackView, stack.Services[0], swarm.Task{Service: "shop/db", Slot: c.slot}, "shop/data", c.kept, nil) {
			nodes = append(nodes, volume.Node)
		}
		if got := fmt.Sprint(nodes); got != c.want {
			t.Errorf("%s: slot %d may go to %s, want %s", c.claim, c.slot, got, c.want)
		}
	}
}

func TestAFirstSlotWithoutHistoryTakesTheOriginalVolume(t *testing.T) {
	day := func(n int) time.Time { return time.Date(2026, 1, n, 0, 0, 0, 0, time.UTC) }
	mounts := swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data"}}}
	stack := &swarm.Stack{Services: []swarm.Service{{Name: "db", Spec: "db", Task: mounts}, {Name: "other", Spec: "other", Task: mounts}}}
	for claim, c := range map[string]struct {
		onB   swarm.KeptVolume // the volume on a is of day 2
		tasks []swarm.Task
		want  string
	}{
		"the older one":              {swarm.KeptVolume{Created: day(1)}, nil, "[b]"},
		"older data, restored later": {swarm.KeptVolume{Created: day(3), Stamp: swarm.VolumeStamp{Created: day(1)}}, nil, "[b]"},
		"either of the same age":     {swarm.KeptVolume{Created: day(2)}, nil, "[a b]"},
		"the one in use":             {swarm.KeptVolume{Created: day(3)}, []swarm.Task{{Service: "shop/other", Spec: "other", Slot: 1, Node: "b"}}, "[b]"},
		"not an added replica's":     {swarm.KeptVolume{Created: day(3)}, []swarm.Task{{Service: "shop/db", Spec: "db", Slot: 2, Node: "b"}}, "[a]"},
	} {
		c.onB.ID, c.onB.Node = "shop/data", "b"
		kept := []swarm.KeptVolume{{ID: "shop/data", Node: "a", Created: day(2)}, c.onB}
		stackView := reconciler.View{Record: swarm.StackRecord{Name: "shop"}, Accepted: stack, Tasks: c.tasks}
		var nodes []swarm.NodeID
		for _, volume := range usableVolumes(stackView, stack.Services[0], swarm.Task{Service: "shop/db", Slot: 1}, "shop/data", kept, nil) {
			nodes = append(nodes, volume.Node)
		}
		if got := fmt.Sprint(nodes); got != c.want {
			t.Errorf("%s: slot 1 may go to %s, want %s", claim, got, c.want)
		}
	}
}
