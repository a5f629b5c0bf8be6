package store

import (
	"errors"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRemovedPreviewLeavesNothingBehind(t *testing.T) {
	l := newLog(t)
	preview := &swarm.Preview{Name: "pr-42", Source: "main"}
	reason := "by ana"
	for _, name := range []swarm.StackName{"pr-42-shop", "shop"} {
		stack := AcceptStack{Name: name, Head: revision("1")}
		if name != "shop" {
			stack.Preview = preview
		}
		l.do(acceptAll(stack), operate(Operate{Stack: name, Suspend: &reason}))
		l.do(Command{Decide: &Decide{
			Decision: swarm.Decision{Stack: name, Version: l.stack(name).Version},
			Volumes:  []swarm.KeptVolume{{ID: swarm.NewVolumeID(name, "data"), Node: "n1"}},
		}})
		l.do(acceptAll(AcceptStack{Name: name, Removed: true}))
	}
	if found := l.view().Previews(); len(found) != 1 || found[0].Name != "pr-42-shop" {
		t.Errorf("Previews = %v, want only pr-42-shop", found)
	}
	if l.stack("shop").Suspended == "" || l.stack("pr-42-shop").Suspended != "" {
		t.Error("removal must clear the suspension of a preview, but not of a regular stack")
	}
	for _, name := range []swarm.StackName{"pr-42-shop", "shop"} {
		l.do(Command{Decide: &Decide{Decision: swarm.Decision{Stack: name, Version: l.stack(name).Version, Gone: true}}})
	}
	if found := l.view().Previews(); len(found) > 0 {
		t.Errorf("Previews = %v after removal, want none", found)
	}
	dropped := map[swarm.VolumeID]time.Time{}
	for _, v := range l.view().Volumes() {
		dropped[v.ID] = v.Dropped
	}
	if len(dropped) != 2 || dropped["pr-42-shop/data"].IsZero() || !dropped["shop/data"].IsZero() {
		t.Errorf("release times = %v, want only the preview's volume released", dropped)
	}
}

func TestPreviewAndStackCannotShareName(t *testing.T) {
	l := newLog(t)
	preview := &swarm.Preview{Name: "pr-42", Source: "main"}
	l.do(acceptAll(AcceptStack{Name: "a", Head: revision("1")}, AcceptStack{Name: "b", Head: revision("1"), Preview: preview}))
	for _, stack := range []AcceptStack{{Name: "a", Head: revision("2"), Preview: preview}, {Name: "b", Head: revision("2")}} {
		if err := l.try(acceptAll(stack)); !errors.Is(err, ErrStale) {
			t.Errorf("taking over %s: got %v, want ErrStale", stack.Name, err)
		}
	}
}

// TestIdlePreviewWakesOnActivity checks that a request, an operation or a new commit wakes a
// preview, but a rebalance does not.
func TestIdlePreviewWakesOnActivity(t *testing.T) {
	l := newLog(t)
	stack := AcceptStack{Name: "pr-42-shop", Head: revision("1"), Preview: &swarm.Preview{Name: "pr-42", Source: "main"}}
	l.do(acceptAll(stack), acceptAll(AcceptStack{Name: "shop", Head: revision("1")}))
	stop := func(index uint64) {
		l.do(Command{SetIdle: &SetIdle{Stacks: []swarm.StackName{"gone", "pr-42-shop", "shop"}, Idle: true, Index: index}})
	}

	stop(l.view().Index())
	if l.do(operate(Operate{Stack: "pr-42-shop", Rebalance: true})); !l.stack("pr-42-shop").IsIdle() {
		t.Error("a rebalance woke the preview")
	}
	l.do(acceptAll(stack))

	stop(l.stack("pr-42-shop").Version - 1)
	if l.stack("pr-42-shop").IsIdle() {
		t.Error("the preview was stopped despite a concurrent change")
	}
	for trigger, cmd := range map[string]Command{
		"a request":    {SetIdle: &SetIdle{Stacks: []swarm.StackName{"pr-42-shop"}}},
		"a restart":    operate(Operate{Stack: "pr-42-shop", Restart: []string{"web"}}),
		"a new commit": acceptAll(stack),
	} {
		stop(l.view().Index())
		if !l.stack("pr-42-shop").IsIdle() || l.stack("shop").IsIdle() {
			t.Errorf("before %s: want only the preview to be idle", trigger)
		}
		if l.do(cmd); l.stack("pr-42-shop").IsIdle() {
			t.Errorf("%s did not wake the preview", trigger)
		}
	}
}

// TestEvictedPreviewIsTouched checks that when another stack's decision stops a preview's tasks,
// the preview's node is notified.
func TestEvictedPreviewIsTouched(t *testing.T) {
	l := newLog(t)
	for _, name := range []swarm.StackName{"pr-42-shop", "shop"} {
		l.do(acceptAll(AcceptStack{Name: name, Head: revision("1")}))
	}
	l.do(Command{Decide: &Decide{Decision: swarm.Decision{Stack: "pr-42-shop", Version: l.stack("pr-42-shop").Version, Create: []swarm.Task{
		{ID: "pr-42-shop/web.1.a", Service: "pr-42-shop/web", Slot: 1, Node: "n1", Desired: swarm.DesiredRun},
	}}}})
	l.do(Command{Decide: &Decide{Decision: swarm.Decision{Stack: "shop", Version: l.stack("shop").Version, Desire: []swarm.Desire{
		{Task: "pr-42-shop/web.1.a", Desired: swarm.DesiredStop},
	}}}})
	wantTouched(t, l.last, Touched{Stacks: []swarm.StackName{"pr-42-shop", "shop"}, Nodes: []swarm.NodeID{"n1"}})
}

func TestDroppedStackLeavesAVolumeToTheStackThatAwaitsIt(t *testing.T) {
	l := newLog(t)
	preview := &swarm.Preview{Name: "pr-42", Source: "main"}
	l.do(acceptAll(AcceptStack{Name: "pr-42-shop", Head: revision("1"), Preview: preview}))
	decide := func(decision swarm.Decision, volumes ...swarm.KeptVolume) {
		decision.Stack, decision.Version = "pr-42-shop", l.stack("pr-42-shop").Version
		l.do(Command{Decide: &Decide{Decision: decision, Volumes: volumes}})
	}
	decide(swarm.Decision{}, swarm.KeptVolume{ID: "pr-42-shop/data", Node: "n1"}, swarm.KeptVolume{ID: "pr-42-shop/cache", Node: "n1"})
	unbuilt := revision("2")
	unbuilt.Unbuilt = true
	transfer := &swarm.Transfer{Volumes: []swarm.VolumeName{{ID: "pr-42-shop/data", Name: "pr-42-db/data"}}}
	l.do(acceptAll(AcceptStack{Name: "pr-42-db", Head: unbuilt, Preview: preview, Transfer: transfer}, AcceptStack{Name: "pr-42-shop", Removed: true}))
	decide(swarm.Decision{Gone: true})

	if owned := l.view().VolumesOwnedBy("pr-42-db"); len(owned) != 1 || owned[0].ID != "pr-42-shop/data" || !owned[0].Dropped.IsZero() {
		t.Errorf("the stack that is being built has the volumes %+v", owned)
	}
	if l.view().CopiesOf("pr-42-shop/cache")[0].Dropped.IsZero() {
		t.Error("the other volume has outlived its stack")
	}
}
