package runs

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestManualAndScheduledRunsRespectConcurrency(t *testing.T) {
	scheduled := run("a", swarm.TaskHealthy, func(t *swarm.Task) { t.Run = &swarm.Run{Due: now.Add(-time.Hour)} })
	manual := run("a", swarm.TaskPreparing, nil)
	for overlap, exclusive := range map[swarm.Overlap]bool{swarm.OverlapForbid: true, swarm.OverlapReplace: true, swarm.OverlapAllow: false} {
		service := swarm.Service{Name: "web", Schedule: swarm.Schedule{Line: "@hourly", Overlap: overlap}}
		for _, task := range []swarm.Task{scheduled, manual} {
			view := View{
				Tasks: []swarm.Task{task}, Services: []swarm.Service{service},
				Record: swarm.StackRecord{Due: map[string]swarm.Due{"web": {Schedule: service.Schedule, At: now}}},
				Next: func(_, _ string, after time.Time) (time.Time, error) {
					return after.Truncate(time.Hour).Add(time.Hour), nil
				},
			}
			if _, conflict := Conflict(view, service); conflict != exclusive {
				t.Errorf("%s with active run %+v: Conflict() = %v", overlap, task.Run, conflict)
			}
			if _, starts := Advance(view, now); (len(starts) == 0) != exclusive {
				t.Errorf("%s with active run %+v: got %d scheduled starts", overlap, task.Run, len(starts))
			}
		}
	}

	forbid := swarm.Service{Name: "web", Schedule: swarm.Schedule{Line: "@hourly", Overlap: swarm.OverlapForbid}}
	for name, task := range map[string]swarm.Task{
		"has ended":                  run("a", swarm.TaskComplete, nil),
		"has lost its client":        run("a", swarm.TaskHealthy, func(t *swarm.Task) { t.Run.Attached = true }),
		"belongs to another service": run("a", swarm.TaskHealthy, func(t *swarm.Task) { t.Service = "shop/db" }),
	} {
		if _, conflict := Conflict(View{Tasks: []swarm.Task{task}}, forbid); conflict {
			t.Errorf("a run that %s blocks the next one", name)
		}
	}
	if _, conflict := Conflict(View{Tasks: []swarm.Task{scheduled}, Down: map[swarm.NodeID]bool{"n1": true}}, forbid); !conflict {
		t.Error("a run on an unreachable node does not block the next one")
	}
	if _, conflict := Conflict(View{Tasks: []swarm.Task{manual}}, swarm.Service{Name: "web"}); conflict {
		t.Error("got a conflict for a service without a schedule")
	}
}
