package swarm

import (
	"testing"
	"time"
)

func TestCompletedDetectsOneShotServices(t *testing.T) {
	ran := func(state TaskState, d time.Duration, rollout uint64) Task {
		started := time.Unix(1000, 0)
		return Task{Rollout: rollout, Status: TaskStatus{State: state, Started: started, Since: started.Add(d)}}
	}
	quick := ran(TaskComplete, time.Second, 1)
	for name, test := range map[string]struct {
		change func(*Service)
		tasks  []Task
		want   bool
	}{
		"exits 0 immediately":     {tasks: []Task{quick}, want: true},
		"failed once before":      {tasks: []Task{ran(TaskFailed, time.Second, 1), quick}, want: true},
		"exits 1":                 {tasks: []Task{ran(TaskFailed, time.Second, 1)}},
		"exits 0 after a minute":  {tasks: []Task{ran(TaskComplete, time.Minute, 1)}},
		"earlier task ran long":   {tasks: []Task{ran(TaskStopped, time.Hour, 1), quick}},
		"earlier task still runs": {tasks: []Task{ran(TaskHealthy, 0, 1), quick}},
		"restarted, no rollout":   {tasks: []Task{ran(TaskComplete, time.Second, 0)}},
		"restart: always":         {tasks: []Task{quick}, change: func(s *Service) { s.Restart.Implicit = false }},
		"publishes a port":        {tasks: []Task{quick}, change: func(s *Service) { s.Ports = []Port{{Target: 80}} }},
		"has a route":             {tasks: []Task{quick}, change: func(s *Service) { s.Routes = []Route{{Name: "web"}} }},
		"has a health check":      {tasks: []Task{quick}, change: func(s *Service) { s.Task.Health = new(Healthcheck) }},
	} {
		service := Service{Restart: RestartPolicy{Condition: RestartAny, Implicit: true}, Update: RolloutPolicy{Monitor: 5 * time.Second}}
		if test.change != nil {
			test.change(&service)
		}
		if got := service.Completed(test.tasks); got != test.want {
			t.Errorf("%s: Completed = %t, want %t", name, got, test.want)
		}
	}
}

// A restart of a service that has completed needs no rollout.
func TestOneShotServiceCompletesAgainAfterARestart(t *testing.T) {
	service := Service{Restart: RestartPolicy{Implicit: true}}
	service.Update.Monitor = time.Second
	complete := TaskStatus{State: TaskComplete}
	for generation, want := range []bool{false, true} {
		tasks := []Task{{Rollout: 1, Status: complete}, {Generation: uint64(generation), Status: complete}}
		if got := service.Completed(tasks); got != want {
			t.Errorf("with generation %d: completed is %v", generation, got)
		}
	}
}
