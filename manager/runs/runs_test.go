package runs

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

var now = time.Date(2026, 6, 1, 12, 0, 0, 0, time.UTC)

// run returns a one-off task of shop/web, modified by change if it is not nil.
func run(id swarm.TaskID, state swarm.TaskState, change func(*swarm.Task)) swarm.Task {
	task := swarm.Task{
		ID: id, Service: "shop/web", Node: "n1", Job: true, Desired: swarm.DesiredRun, Created: now.Add(-time.Hour),
		Status: swarm.TaskStatus{State: state}, Run: &swarm.Run{By: "ana"},
	}
	if change != nil {
		change(&task)
	}
	return task
}

// describe formats a decision on one line.
func describe(d swarm.Decision) string {
	var parts []string
	for _, desire := range d.Desire {
		parts = append(parts, fmt.Sprintf("%s %s", desire.Desired, desire.Task))
	}
	for _, id := range d.Forget {
		parts = append(parts, fmt.Sprintf("forget %s", id))
	}
	for _, event := range d.Events {
		parts = append(parts, event.Text)
	}
	if !d.AskAt.IsZero() {
		parts = append(parts, "requeue in "+d.AskAt.Sub(now).String())
	}
	return strings.Join(parts, "; ")
}

func TestAdvanceStopsAndForgetsRuns(t *testing.T) {
	attached := func(task *swarm.Task) { task.Run.Attached = true }
	until := func(d time.Duration) func(*swarm.Task) {
		return func(task *swarm.Task) { task.Run.Until = now.Add(d) }
	}
	for _, tt := range []struct {
		name string
		task swarm.Task
		view View
		want string
	}{
		{"running", run("a", swarm.TaskHealthy, nil), View{}, ""},
		{"client connected", run("a", swarm.TaskHealthy, attached), View{Attached: map[swarm.TaskID]bool{"a": true}}, ""},
		{"client disconnected", run("a", swarm.TaskHealthy, attached), View{}, "remove a"},
		{"client disconnected after exit", run("a", swarm.TaskComplete, attached), View{}, "forget a"},
		{"client disconnected and node left", run("a", swarm.TaskHealthy, attached), View{Gone: map[swarm.NodeID]bool{"n1": true}}, "forget a"},
		{"before deadline", run("a", swarm.TaskHealthy, until(time.Minute)), View{}, "requeue in 1m0s"},
		{"at deadline", run("a", swarm.TaskHealthy, until(0)), View{}, "stop a; a was stopped: timed out"},
		{"client disconnected and node down", run("a", swarm.TaskHealthy, attached), View{Down: map[swarm.NodeID]bool{"n1": true}}, "remove a"},
		{"node down", run("a", swarm.TaskHealthy, nil), View{Down: map[swarm.NodeID]bool{"n1": true}}, ""},
		{"node left", run("a", swarm.TaskLost, nil), View{Gone: map[swarm.NodeID]bool{"n1": true}}, "forget a; a was lost: its node has left the cluster"},
		{"node left after exit", run("a", swarm.TaskComplete, nil), View{Gone: map[swarm.NodeID]bool{"n1": true}}, "stop a"},
		{"succeeded", run("a", swarm.TaskComplete, nil), View{}, "stop a"},
		{"failed", run("a", swarm.TaskFailed, func(t *swarm.Task) { t.Status.Message = "exited 1 after 2s" }), View{}, "stop a; a failed: exited 1 after 2s"},
		{"failure already reported", run("a", swarm.TaskFailed, func(t *swarm.Task) { t.Desired = swarm.DesiredStop }), View{}, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			tt.view.Tasks, tt.view.Services = []swarm.Task{tt.task}, []swarm.Service{{Name: "web"}}
			decision, _ := Advance(tt.view, now)
			if got := describe(decision); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestEndOfAttachedRunIsNotBlamedOnItsClient(t *testing.T) {
	task := run("a", swarm.TaskHealthy, func(task *swarm.Task) { task.Run.Attached = true })
	if decision, _ := Advance(View{Tasks: []swarm.Task{task}}, now); decision.Desire[0].Excused != "run ended" {
		t.Errorf("reason = %q", decision.Desire[0].Excused)
	}
}

func TestRunHistoryIsPruned(t *testing.T) {
	var tasks []swarm.Task
	for i, state := range []swarm.TaskState{swarm.TaskComplete, swarm.TaskComplete, swarm.TaskHealthy, swarm.TaskFailed} {
		tasks = append(tasks, run(swarm.TaskID('a'+rune(i)), state, func(t *swarm.Task) {
			t.Created, t.Desired = now.Add(time.Duration(i)*time.Second), swarm.DesiredStop
		}))
	}
	view := View{Tasks: tasks, History: 2, Services: []swarm.Service{{Name: "web"}}}
	if decision, _ := Advance(view, now); !slices.Equal(decision.Forget, []swarm.TaskID{"a"}) {
		t.Errorf("forgot %v, want the oldest finished run", decision.Forget)
	}
	view.Services = []swarm.Service{{Name: "db"}}
	if decision, _ := Advance(view, now); !slices.Equal(decision.Forget, []swarm.TaskID{"a", "b", "d"}) {
		t.Errorf("forgot %v for a removed service, want all finished runs", decision.Forget)
	}
}

func TestRunHasNoPortsOrAliases(t *testing.T) {
	service := swarm.Service{Task: swarm.TaskSpec{
		Image: "web:1", Command: []string{"serve"}, Env: map[string]string{"A": "1", "B": "1"},
		Health: &swarm.Healthcheck{Test: []string{"true"}}, HostPorts: []swarm.Port{{Target: 80}},
		Networks: []swarm.Attachment{{Network: "front", Aliases: []string{"www"}, Address: "10.0.0.9"}},
		Mounts:   []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}},
	}}
	spec := Spec(service, swarm.Once{Command: []string{"migrate"}, Env: map[string]string{"B": "2"}}, "app", "").OfRun()
	if spec.Health != nil || spec.HostPorts != nil || spec.Networks[0].Aliases != nil || spec.Networks[0].Address != "" {
		t.Errorf("spec has replica-only fields: %+v", spec)
	}
	if len(spec.Mounts) != 1 || spec.User != "app" || spec.Command[0] != "migrate" || spec.Env["A"] != "1" || spec.Env["B"] != "2" {
		t.Errorf("spec does not match the request: %+v", spec)
	}
	if service.Task.Networks[0].Aliases == nil || service.Task.Env["B"] != "1" {
		t.Error("Spec modified the service")
	}
}

func TestCronScheduling(t *testing.T) {
	hourly := func(_, _ string, after time.Time) (time.Time, error) {
		return after.Truncate(time.Hour).Add(time.Hour), nil
	}
	service := swarm.Service{Name: "tidy", Schedule: swarm.Schedule{Line: "@hourly"}}
	at := func(hour, minute int) time.Time { return time.Date(2026, 6, 1, hour, minute, 0, 0, time.UTC) }
	active := []swarm.Task{{
		ID: "a", Service: "shop/tidy", Node: "n1", Desired: swarm.DesiredRun, Run: &swarm.Run{Due: at(12, 0)}, Status: swarm.TaskStatus{State: swarm.TaskHealthy},
	}}
	due := func(hour int) map[string]swarm.Due {
		return map[string]swarm.Due{"tidy": {Schedule: service.Schedule, At: at(hour, 0)}}
	}

	for _, tt := range []struct {
		name    string
		now     time.Time
		due     map[string]swarm.Due
		tasks   []swarm.Task
		overlap swarm.Overlap
		down    bool // the node of tasks is down
		starts  int
		next    int // hour of the next run; 0 means unchanged
		want    string
	}{
		{"new schedule", at(12, 30), nil, nil, "", false, 0, 13, ""},
		{"not due", at(12, 30), due(13), nil, "", false, 0, 0, ""},
		{"due", at(13, 0), due(13), nil, "", false, 1, 14, ""},
		{"late within deadline", at(13, 50), due(13), nil, "", false, 1, 14, ""},
		{"late past deadline", at(15, 10), due(13), nil, "", false, 0, 16, "shop/tidy did not start at 13:00 UTC: the cluster had no leader at that time"},
		{"previous run active", at(13, 0), due(13), active, "", false, 0, 14, "shop/tidy did not start at 13:00 UTC: the previous run is still in progress"},
		{"overlap allowed", at(13, 0), due(13), active, swarm.OverlapAllow, false, 1, 14, ""},
		{"overlap replaces", at(13, 0), due(13), active, swarm.OverlapReplace, false, 0, 0, "stop a"},
		{"previous run unreachable", at(13, 0), due(13), active, swarm.OverlapForbid, true, 0, 13, ""},
		{"previous run unreachable and replaced", at(13, 0), due(13), active, swarm.OverlapReplace, true, 1, 14, "stop a"},
		{"previous run unreachable and overlap allowed", at(13, 0), due(13), active, swarm.OverlapAllow, true, 1, 14, ""},
	} {
		t.Run(tt.name, func(t *testing.T) {
			service.Schedule.Overlap = tt.overlap
			view := View{Record: swarm.StackRecord{Name: "shop", Due: tt.due}, Tasks: tt.tasks, Services: []swarm.Service{service}, Next: hourly, Down: map[swarm.NodeID]bool{"n1": tt.down}}
			decision, starts := Advance(view, tt.now)
			if len(starts) != tt.starts {
				t.Fatalf("got %d starts, want %d", len(starts), tt.starts)
			}
			for _, start := range starts {
				start.Began(&decision)
			}
			if next := decision.Due["tidy"].At; tt.next == 0 && !next.IsZero() || tt.next != 0 && !next.Equal(at(tt.next, 0)) {
				t.Errorf("unexpected next run at %s", next)
			}
			decision.AskAt = time.Time{}
			if got := describe(decision); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}

	decision, _ := Advance(View{Record: swarm.StackRecord{Name: "shop", Due: due(13)}}, at(12, 0))
	if cleared, ok := decision.Due["tidy"]; !ok || !cleared.At.IsZero() {
		t.Errorf("removed schedule was not cleared: %+v", decision.Due)
	}
}

func TestUnplacedStartRecordsReasonOnce(t *testing.T) {
	start := Start{Service: "tidy", At: now, due: swarm.Due{At: now}}
	var first, second swarm.Decision
	start.Waits(&first, "no suitable node", now)
	start.due = first.Due["tidy"]
	start.Waits(&second, "no suitable node", now)
	if first.Due["tidy"].Why != "no suitable node" || !first.Due["tidy"].At.Equal(now) || !second.Empty() || second.AskAt.IsZero() {
		t.Errorf("got decisions %+v and %+v, want the reason only in the first", first, second)
	}
}
