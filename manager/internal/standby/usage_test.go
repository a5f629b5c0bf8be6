package standby

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOnlyRunningWorkWantsAFailover(t *testing.T) {
	long := Service{Stack: "shop", Service: swarm.Service{Name: "s", Mode: swarm.Replicated, Replicas: 1}}
	cron, outgoing := long, long
	cron.Schedule.Line, outgoing.outgoing = "@daily", true
	stopped := swarm.StackRecord{Stop: swarm.StackStop{At: time.Unix(1, 0)}}
	task := func(state swarm.TaskState, job bool, run *swarm.Run) []swarm.Task {
		return []swarm.Task{{Service: long.ID(), Desired: swarm.DesiredRun, Job: job, Run: run, Status: swarm.TaskStatus{State: state}}}
	}
	for name, test := range map[string]struct {
		service Service
		record  swarm.StackRecord
		tasks   []swarm.Task
		want    bool
	}{
		"a running service":          {long, swarm.StackRecord{}, task(swarm.TaskHealthy, false, nil), true},
		"a service that gave up":     {long, swarm.StackRecord{}, task(swarm.TaskFailed, false, nil), true},
		"a service that exited 0":    {long, swarm.StackRecord{}, task(swarm.TaskComplete, false, nil), false},
		"a stopped stack":            {long, stopped, task(swarm.TaskHealthy, false, nil), false},
		"a service scaled to 0":      {long, swarm.StackRecord{Scale: map[string]int{"s": 0}}, nil, false},
		"a service that is removed":  {outgoing, swarm.StackRecord{}, task(swarm.TaskHealthy, false, nil), false},
		"a job that waits":           {long, swarm.StackRecord{}, task(swarm.TaskNew, true, nil), true},
		"a job that failed":          {long, swarm.StackRecord{}, task(swarm.TaskFailed, true, nil), false},
		"a cron job between runs":    {cron, swarm.StackRecord{}, task(swarm.TaskComplete, true, &swarm.Run{}), false},
		"a cron job that is due":     {cron, swarm.StackRecord{}, task(swarm.TaskNew, true, &swarm.Run{}), true},
		"a command in stopped stack": {long, stopped, task(swarm.TaskNew, true, &swarm.Run{}), true},
	} {
		if got := test.service.wantsToRun(test.record, test.tasks); got != test.want {
			t.Errorf("%s: wantsToRun = %t, want %t", name, got, test.want)
		}
	}
}
