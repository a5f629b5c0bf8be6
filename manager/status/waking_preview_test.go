package status

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPreviewIsNotReportedAsDownWhileItWakes(t *testing.T) {
	now := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	service := swarm.Service{Name: "web", Spec: "v1", Mode: swarm.Replicated, Replicas: 1, Routes: []swarm.Route{{Name: "web", Port: 80}}}
	task := func(state swarm.TaskState, age time.Duration) swarm.Task {
		at := now.Add(-age)
		return swarm.Task{
			ID: swarm.TaskID(age.String()), Service: "pr-1-shop/web", Slot: 1, Spec: "v1", Node: "n1", Desired: swarm.DesiredRun, Created: at,
			Status: swarm.TaskStatus{State: state, Since: at},
		}
	}
	unplaced := task(swarm.TaskNew, 20*time.Second)
	unplaced.Node = ""
	for name, c := range map[string]struct {
		tasks    []swarm.Task
		root     int // status of the front page, if a node reports it as failing
		reported bool
	}{
		"slow health check":  {tasks: []swarm.Task{task(swarm.TaskStarting, 3*time.Minute)}},
		"not listening yet":  {tasks: []swarm.Task{task(swarm.TaskHealthy, time.Minute)}, root: 502},
		"no node":            {tasks: []swarm.Task{unplaced}, reported: true},
		"never healthy":      {tasks: []swarm.Task{task(swarm.TaskStarting, time.Hour)}, reported: true},
		"never listening":    {tasks: []swarm.Task{task(swarm.TaskHealthy, 3*time.Minute)}, root: 502, reported: true},
		"error page":         {tasks: []swarm.Task{task(swarm.TaskHealthy, time.Minute)}, root: 500, reported: true},
		"restarts and fails": {tasks: []swarm.Task{task(swarm.TaskFailed, 20*time.Second), task(swarm.TaskStarting, time.Second)}, reported: true},
	} {
		record := swarm.StackRecord{Name: "pr-1-shop", Accepted: revisionOf("v1"), Healthy: revisionOf("v1"), Preview: &swarm.Preview{Name: "pr-1"}}
		record.Rollout = swarm.Rollout{ID: 1, To: record.Accepted, Phase: swarm.PhaseHealthy}
		node := swarm.Node{ID: "n1", State: swarm.NodeReady, Availability: swarm.NodeActive}
		if c.root != 0 {
			node.Description.FailingRoutes = []swarm.FailingRoute{{Service: "pr-1-shop/web", Route: "web", Root: swarm.RootResponse{Status: c.root}}}
		}
		snap := Snapshot{
			Now: now, Nodes: []swarm.Node{node}, Tasks: map[swarm.StackName][]swarm.Task{record.Name: c.tasks},
			Content: func(swarm.Digest) (*swarm.Stack, bool) { return &swarm.Stack{Services: []swarm.Service{service}}, true },
		}
		if news := snap.NewsOf(record, now.Add(-failureDebounce)); (news.Runtime != "") != c.reported || !c.reported && news.AskAt.IsZero() {
			t.Errorf("%s: got %+v, want reported = %t", name, news, c.reported)
		}
	}
}
