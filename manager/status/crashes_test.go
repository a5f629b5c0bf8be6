package status

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestCrashLoopLastsUntilTheReplicaOutlivesItsCrashes(t *testing.T) {
	for name, c := range map[string]struct {
		crashes      int
		run, running time.Duration // of each task that crashed, and of the current one
		change       func(*swarm.Task)
		want         bool
	}{
		"two crashes":         {crashes: 2, run: 12 * time.Second, running: 6 * time.Second},
		"between two crashes": {crashes: 3, run: 12 * time.Second, running: 6 * time.Second, want: true},
		"stable":              {crashes: 3, run: 12 * time.Second, running: 30 * time.Second},
		"every ten minutes":   {crashes: 3, run: 10 * time.Minute, running: 15 * time.Minute, want: true},
		"every 25 minutes":    {crashes: 3, run: 25 * time.Minute, running: 20 * time.Minute, want: true},
		"stable after a long first run": {crashes: 3, run: 12 * time.Second, running: time.Minute, change: func(t *swarm.Task) {
			if t.Status.Since.Before(noon.Add(-80 * time.Second)) {
				t.Status.Started = noon.AddDate(0, 0, -7)
			}
		}},
		"every hour":            {crashes: 3, run: time.Hour, running: time.Minute},
		"of an earlier version": {crashes: 3, run: time.Second, change: func(t *swarm.Task) { t.Spec = "earlier" }},
		"clean exits":           {crashes: 3, run: time.Second, change: func(t *swarm.Task) { t.Status.State = swarm.TaskComplete }},
		"stopped on purpose":    {crashes: 3, run: time.Second, change: func(t *swarm.Task) { t.Excused = "stopped by operator" }},
	} {
		for _, limit := range []int{1, 2, 5} { // the task history
			e := newEstate()
			current := &e.Tasks["shop"][0]
			current.Created, current.Status.Healthy = noon.Add(-c.running), noon.Add(-c.running)
			for i := range min(c.crashes, limit) {
				task, ended := e.Tasks["shop"][0], noon.Add(-c.running-time.Duration(i)*c.run)
				task.Created, task.Status = ended.Add(-c.run), swarm.TaskStatus{State: swarm.TaskFailed, Started: ended.Add(-c.run), Since: ended}
				task.Restarts = c.crashes - 1 - i
				if c.change != nil {
					c.change(&task)
				}
				e.Tasks["shop"] = append(e.Tasks["shop"], task)
			}
			page := New(e.Snapshot)
			got := slices.ContainsFunc(page.Problems, func(p Problem) bool { return p.Code == codeCrashLoop })
			if got != c.want || (page.Stacks[0].Runtime == RuntimeDegraded) != c.want {
				t.Errorf("%s, history %d: the stack is %s with %+v", name, limit, page.Stacks[0].Runtime, page.Problems)
			}
		}
	}
}

func TestCycleOfCausesHidesNoProblem(t *testing.T) {
	got := groupByCause([]Problem{{ID: "a", Cause: "b"}, {ID: "b", Cause: "a"}, {ID: "e", Cause: "d"}, {ID: "c"}, {ID: "d", Cause: "c"}})
	want := []Problem{{ID: "a"}, {ID: "b"}, {ID: "c"}, {ID: "e", Cause: "c"}, {ID: "d", Cause: "c"}}
	if !slices.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestStartDoesNotBringBackAnOOMKillFromBeforeTheStop(t *testing.T) {
	e := newEstate()
	e.Tasks["shop"][0].Status.LastOOMKill = noon.Add(-5 * time.Minute)
	if got := e.crashProblems(e.Stacks[0]); len(got) != 1 {
		t.Fatalf("before the stop, got %+v", got)
	}
	e.Stacks[0].Stop.Started, e.Tasks["shop"][0].Status.State = noon.Add(-time.Minute), swarm.TaskStopped
	if got := e.crashProblems(e.Stacks[0]); len(got) > 0 {
		t.Errorf("after the start, got %+v", got)
	}
}

func TestAnOOMKillSuggestsALimitThatFitsTheNode(t *testing.T) {
	node := swarm.Node{ID: "n1", Description: swarm.NodeDescription{Resources: swarm.Resources{Memory: 4 << 30}}}
	s := Snapshot{Now: noon, Nodes: []swarm.Node{node}}
	task := swarm.Task{Service: "shop/web", Node: "n1", Status: swarm.TaskStatus{LastOOMKill: noon.Add(-time.Minute)}}
	peak := func() int64 { return 256 << 20 }
	for limit, want := range map[int64]string{256 << 20: "from 256.0MiB to 384M", 64 << 20: "to 320M", 0: "one such as 2G", 3 << 30: "no room"} {
		if problem, _ := s.oomProblem([]swarm.Task{task}, limit, peak); !strings.Contains(problem.Text, want) {
			t.Errorf("with a limit of %d: got %q, want %q in it", limit, problem.Text, want)
		}
	}
}
