package runs

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestStoppedStackEndsItsRunsAndSchedulesNone(t *testing.T) {
	hourly := swarm.Schedule{Line: "@hourly"}
	decision, starts := Advance(View{
		Record: swarm.StackRecord{
			Name: "shop", Stop: swarm.StackStop{At: now.Add(-time.Minute)}, Due: map[string]swarm.Due{"tidy": {Schedule: hourly, At: now}},
		},
		Services: []swarm.Service{{Name: "web"}, {Name: "tidy", Schedule: hourly}},
		Tasks:    []swarm.Task{run("earlier", swarm.TaskHealthy, nil), run("later", swarm.TaskHealthy, func(t *swarm.Task) { t.Created = now })},
		Next: func(_, _ string, after time.Time) (time.Time, error) {
			return after.Truncate(time.Hour).Add(time.Hour), nil
		},
	}, now)
	if due, dropped := decision.Due["tidy"]; describe(decision) != "stop earlier" || len(starts) > 0 || !dropped || !due.At.IsZero() {
		t.Errorf("got %q, starts %v, due %v", describe(decision), starts, decision.Due)
	}
}
