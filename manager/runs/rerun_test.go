package runs

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOtherManualRunsDoNotEvictASuccessfulRerun(t *testing.T) {
	now := time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)
	rerun := swarm.Task{
		ID: "shop/tidy.run.a", Service: "shop/tidy", Created: now.Add(-time.Hour),
		Run: &swarm.Run{By: "ana", Rerun: true}, Status: swarm.TaskStatus{State: swarm.TaskComplete},
	}
	other := rerun
	other.ID, other.Created, other.Run = "shop/tidy.run.b", now, &swarm.Run{By: "ana"}
	decision, _ := Advance(View{Tasks: []swarm.Task{rerun, other}, History: 1, Services: []swarm.Service{{Name: "tidy"}}}, now)
	if len(decision.Forget) > 0 {
		t.Errorf("pruned %v, want both runs kept", decision.Forget)
	}
}
