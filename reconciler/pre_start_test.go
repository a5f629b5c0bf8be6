package reconciler

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreStartOnANodeThatStaysDownFailsAtItsDeadline(t *testing.T) {
	began, step, to := time.Unix(1e9, 0), &swarm.PreStart{Service: "web"}, swarm.Rendered{Content: "new"}
	view := View{
		Record: swarm.StackRecord{Name: "shop", Accepted: to, Rollout: swarm.Rollout{ID: 1, To: to, Phase: swarm.PhaseProgressing, Began: began, Touched: began}},
		Accepted: &swarm.Stack{Services: []swarm.Service{
			{Name: "web", Spec: "web", Replicas: 1, Task: swarm.TaskSpec{Follows: map[string]swarm.Digest{step.Name(): "step"}}},
			{Name: step.Name(), Spec: "step", PreStart: step},
		}},
		Nodes: []swarm.Node{{ID: "n1", State: swarm.NodeDown}, {ID: "n2", State: swarm.NodeReady, Availability: swarm.NodeActive}},
		Tasks: []swarm.Task{{
			ID: "replica", Service: "shop/web", Slot: 1, Node: "n2", Spec: "web", Rollout: 1, Created: began,
			Desired: swarm.DesiredPrepare, Status: swarm.TaskStatus{State: swarm.TaskPrepared},
		}},
		PreStart: []swarm.Task{{
			ID: "run", Service: "shop/web", Slot: 1, Node: "n1", Run: &swarm.Run{Of: "web", Step: step.Name()}, Created: began,
			Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
		}},
	}
	d := Advance(view, began.Add(time.Minute))
	if len(d.Create)+len(d.Desire) > 0 || !d.AskAt.Equal(began.Add(DefaultDeadline)) {
		t.Fatalf("before the deadline: %+v", d)
	}
	now, run := d.AskAt, &view.PreStart[0]
	if d = Advance(view, now); len(d.Desire) != 1 || slices.ContainsFunc(d.Create, swarm.Task.IsPreStart) {
		t.Fatalf("at the deadline: %+v", d)
	}
	run.Desired, run.Excused, run.DesiredAt = d.Desire[0].Desired, d.Desire[0].Excused, now
	if d = Advance(view, now); d.Ended == nil || !strings.Contains(d.Ended.Why, stepTimedOut) {
		t.Fatalf("after the deadline: %+v", d)
	}
}

func TestPlanShowsAChangedPerReplicaOfAPreStartStep(t *testing.T) {
	stack := func(perReplica bool) *swarm.Stack {
		step := &swarm.PreStart{Service: "web", PerReplica: perReplica}
		return &swarm.Stack{Services: []swarm.Service{
			{Name: "web", Spec: "web", Task: swarm.TaskSpec{Follows: map[string]swarm.Digest{step.Name(): "step"}}},
			{Name: step.Name(), Spec: "step", PreStart: step},
		}}
	}
	record := swarm.StackRecord{Name: "shop", Healthy: swarm.Rendered{Content: "old"}, Accepted: swarm.Rendered{Content: "new"}}
	if plan := Diff(View{Record: record, Healthy: stack(false), Accepted: stack(true)}).String(); !strings.Contains(plan, "per_replica changed") {
		t.Errorf("plan: %q", plan)
	}
}

func TestPreStartMovesToTheQuorumMemberThatIsDown(t *testing.T) {
	began, step := time.Unix(1e9, 0), &swarm.PreStart{Service: "db"}
	from, to := swarm.Rendered{Content: "old"}, swarm.Rendered{Content: "new"}
	mounts := []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data", Subpath: "{{.Task.Slot}}"}}
	stack := func(spec swarm.Digest) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{
			{
				Name: "db", Spec: spec, Mode: swarm.Replicated, Replicas: 2, Quorum: "db",
				Task: swarm.TaskSpec{Mounts: mounts, Follows: map[string]swarm.Digest{step.Name(): "step"}},
			},
			{Name: step.Name(), Spec: "step", PreStart: step, Task: swarm.TaskSpec{Mounts: mounts}},
		}}
	}
	prepared := func(id swarm.TaskID, slot int, run *swarm.Run) swarm.Task {
		return swarm.Task{
			ID: id, Service: "shop/db", Slot: slot, Node: "n1", Spec: "new", Rollout: 2, Created: began, Run: run, Exclusive: true,
			Desired: swarm.DesiredPrepare, Status: swarm.TaskStatus{State: swarm.TaskPrepared},
		}
	}
	view := View{
		Record: swarm.StackRecord{
			Name: "shop", Accepted: to, Healthy: from,
			Rollout: swarm.Rollout{ID: 2, From: from, To: to, Phase: swarm.PhaseProgressing, Began: began, Touched: began},
		},
		Healthy: stack("old"), Accepted: stack("new"),
		Nodes: []swarm.Node{{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}},
		Tasks: []swarm.Task{prepared("first", 1, nil), prepared("second", 2, nil), {
			ID: "serving", Service: "shop/db", Slot: 1, Node: "n1", Spec: "old", Rollout: 1, Created: began.Add(-time.Hour),
			Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy, Healthy: began.Add(-time.Hour)},
		}},
		PreStart: []swarm.Task{prepared("run", 1, &swarm.Run{Of: "new", Step: step.Name()})},
	}
	now, run := began.Add(time.Minute), &view.PreStart[0]
	d := Advance(view, now)
	if len(d.Desire) != 1 || d.Desire[0].Task != "run" || d.Desire[0].Desired != swarm.DesiredStop {
		t.Fatalf("decided %+v, want only the waiting step to stop", d)
	}
	run.Desired, run.Excused, run.Status.State = swarm.DesiredStop, d.Desire[0].Excused, swarm.TaskStopped
	if d = Advance(view, now); len(d.Create) != 1 || !d.Create[0].IsPreStart() || d.Create[0].Slot != 2 {
		t.Fatalf("created %+v, want the step for replica 2", d.Create)
	}
}
