package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// simulate runs a service with one replica through a script of steps such as "up=1h down=5s". It
// returns the resulting events, each prefixed with the elapsed time.
func simulate(t *testing.T, restart swarm.RestartPolicy, script string) string {
	t.Helper()
	begin := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	service := swarm.Service{Name: "web", Spec: "v1", Mode: swarm.Replicated, Replicas: 1, Restart: restart}
	record := swarm.StackRecord{Name: "shop", Accepted: revisionOf("v1"), Healthy: revisionOf("v1")}
	record.Rollout = swarm.Rollout{ID: 1, To: record.Accepted, Phase: swarm.PhaseHealthy}
	snap := Snapshot{
		Nodes: []swarm.Node{{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}}, Tasks: map[swarm.StackName][]swarm.Task{},
		Content: func(swarm.Digest) (*swarm.Stack, bool) { return &swarm.Stack{Services: []swarm.Service{service}}, true },
	}

	var events strings.Builder
	var since, recheck time.Time
	now := begin
	evaluate := func() {
		snap.Now = now
		change := snap.NewsOf(record, since)
		if since, recheck = change.Since, change.AskAt; change.Runtime != "" {
			record.Told = string(change.Runtime)
			fmt.Fprintf(&events, "%s %s\n", now.Sub(begin), change.Text)
		}
	}
	for i, step := range strings.Fields(script) {
		action, durationText, _ := strings.Cut(step, "=")
		duration, err := time.ParseDuration(durationText)
		if err != nil {
			t.Fatal(err)
		}
		tasks := snap.Tasks["shop"]
		if action == "up" {
			task := swarm.Task{ID: swarm.TaskID(fmt.Sprint(i)), Service: "shop/web", Slot: 1, Spec: "v1", Node: "n1", Desired: swarm.DesiredRun, Created: now}
			task.Status = swarm.TaskStatus{State: swarm.TaskHealthy, Since: now, Healthy: now}
			snap.Tasks["shop"] = append(tasks, task)
		} else {
			last := &tasks[len(tasks)-1]
			last.Status.State, last.Status.Since, last.Status.Message = swarm.TaskFailed, now, "exited 1"
		}
		end := now.Add(duration)
		for evaluate(); !recheck.IsZero() && !recheck.After(end); evaluate() {
			if !recheck.After(now) {
				t.Fatalf("at %s: recheck time %s is not in the future", now, recheck)
			}
			now = recheck
		}
		now = end
	}
	return events.String()
}

func TestOutageAndRecoveryAreReportedOnce(t *testing.T) {
	always := swarm.RestartPolicy{Condition: swarm.RestartAny}
	repeat := func(n int, words string) string { return strings.Repeat(words+" ", n) }
	for _, c := range []struct{ name, script, want string }{
		{"fixed by restart", "up=1h down=5s up=1h", ""},
		{"stays down", "up=1h down=1h", "1h0m10s went down: web 0/1: web.1 exited 1\n"},
		{"recovers", "up=1h down=1m up=1h", "1h0m10s went down: web 0/1: web.1 exited 1\n1h1m40s is healthy again\n"},
		{"crash loop", "up=1h " + repeat(500, "down=5s up=3s"), "1h0m10s went down: web 0/1: web.1 exited 1\n"},
		{"hourly crash", repeat(50, "up=1h down=5s"), ""},
	} {
		if got := simulate(t, always, c.script); got != c.want {
			t.Errorf("%s: got events\n%swant\n%s", c.name, got, c.want)
		}
	}
}

// The stack is suspended, so a commit that adds a service and more replicas is not rolled out.
// Those replicas must not be reported as lost. The running revision must still be monitored.
func TestSuspendedReplicasAreNotReportedMissing(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	service := func(name string, replicas int) swarm.Service {
		return swarm.Service{Name: name, Spec: "v1", Mode: swarm.Replicated, Replicas: replicas}
	}
	before, next := revisionOf("v1"), revisionOf("v2")
	contents := map[swarm.Digest]*swarm.Stack{
		before.Content: {Services: []swarm.Service{service("web", 1)}},
		next.Content:   {Services: []swarm.Service{service("cache", 1), service("web", 3)}},
	}
	record := swarm.StackRecord{Name: "shop", Accepted: next, Healthy: before, Suspended: "sale"}
	record.Rollout = swarm.Rollout{ID: 1, To: before, Phase: swarm.PhaseHealthy}
	if Target(record) != before {
		t.Error("status, cron jobs and backups follow the revision that waits for `resume`")
	}
	task := swarm.Task{ID: "1", Service: "shop/web", Slot: 1, Spec: "v1", Node: "n1", Desired: swarm.DesiredRun, Created: now.Add(-time.Hour)}
	for state, want := range map[swarm.TaskState]Runtime{swarm.TaskHealthy: "", swarm.TaskFailed: RuntimeDown} {
		task.Status = swarm.TaskStatus{State: state, Since: now.Add(-time.Hour), Healthy: now.Add(-time.Hour)}
		snap := Snapshot{
			Now: now, Nodes: []swarm.Node{{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}},
			Tasks:   map[swarm.StackName][]swarm.Task{"shop": {task}},
			Content: func(digest swarm.Digest) (*swarm.Stack, bool) { return contents[digest], contents[digest] != nil },
		}
		if change := snap.NewsOf(record, now.Add(-time.Minute)); change.Runtime != want {
			t.Errorf("task state %s: unexpected event %s %q", state, change.Runtime, change.Text)
		}
	}
}
