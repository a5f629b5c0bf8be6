package reconciler

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// A replica with local data leaves its last task behind when it is scaled away.
func TestOldVersionStaysStoppedWhileTheRolloutThatEndsItsScaleIsHeld(t *testing.T) {
	stopped := time.Unix(1000, 0)
	stack := func(spec swarm.Digest) *swarm.Stack {
		return &swarm.Stack{Services: []swarm.Service{{Name: "worker", Mode: swarm.Replicated, Replicas: 1, Spec: spec}}}
	}
	from, to := swarm.Rendered{Content: "from"}, swarm.Rendered{Content: "to"}
	view := View{Healthy: stack("old"), Accepted: stack("new"), Tasks: []swarm.Task{{
		ID: "last", Service: "shop/worker", Slot: 1, Spec: "old", Touched: stopped,
		Desired: swarm.DesiredStop, DesiredAt: stopped,
		Status: swarm.TaskStatus{State: swarm.TaskStopped, Started: stopped, Healthy: stopped, Since: stopped},
	}}}
	view.Record = swarm.StackRecord{
		Name: "shop", Healthy: from, Accepted: to, Suspended: "incident",
		Rollout: swarm.Rollout{ID: 2, From: from, To: to, Phase: swarm.PhaseProgressing, Began: stopped.Add(time.Minute)},
	}
	if created := Advance(view, stopped.Add(time.Hour)).Create; len(created) != 1 || created[0].Spec != "old" {
		t.Fatalf("without a scale, got %+v, want the old version", created)
	}
	view.Record.Scale = map[string]int{"worker": 0}
	view.Record.ScaleEnds = map[string]swarm.ServiceVersion{"worker": swarm.VersionOf(&view.Accepted.Services[0])}
	if created := Advance(view, stopped.Add(time.Hour)).Create; len(created) > 0 {
		t.Errorf("started %+v", created)
	}
}
