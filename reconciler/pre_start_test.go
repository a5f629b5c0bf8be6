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
	if len(d.Create)+len(d.Desire) > 0 || !d.AskAt.Equal(began.Add(defaultDeadline)) {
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
