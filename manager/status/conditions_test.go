package status

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestConditionsListEachServiceProblemOnce(t *testing.T) {
	now := time.Date(2026, 6, 1, 12, 30, 0, 0, time.UTC)
	node := func(state swarm.NodeState, unserved ...swarm.ServiceID) swarm.Node {
		n := swarm.Node{State: state}
		n.Description.Unserved.Services = unserved
		return n
	}
	writer := func(service swarm.ServiceID, slot int, age time.Duration, state swarm.TaskState) swarm.Task {
		return swarm.Task{
			Service: service, Slot: slot, Node: "n1", Exclusive: true, Created: now.Add(-age),
			Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: state},
		}
	}
	run := func(service swarm.ServiceID, age time.Duration, state swarm.TaskState) swarm.Task {
		began := now.Add(-age)
		return swarm.Task{Service: service, Created: began, Run: &swarm.Run{Due: began}, Status: swarm.TaskStatus{State: state, Since: began}}
	}
	withVolume := func(name string) swarm.Service {
		return swarm.Service{Name: name, Task: swarm.TaskSpec{Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: name}}}}
	}
	hourly := swarm.Due{Schedule: swarm.Schedule{Line: "@hourly"}, At: now.Add(30 * time.Minute)}
	rendered := swarm.Rendered{Content: "sha256:1"}
	snap := Snapshot{
		Now: now, NextRun: cron.Next,
		Nodes: []swarm.Node{node(swarm.NodeReady, "pr-1/web", "shop/web"), node(swarm.NodeReady, "shop/web"), node(swarm.NodeDown, "shop/api")},
		Stacks: []swarm.StackRecord{
			{Name: "pr-1", Preview: &swarm.Preview{}},
			{Name: "shop", Accepted: rendered, Healthy: rendered, Due: map[string]swarm.Due{"fails": hourly, "hangs": hourly, "works": hourly}},
		},
		Content: func(swarm.Digest) (*swarm.Stack, bool) {
			return &swarm.Stack{Services: []swarm.Service{withVolume("files"), withVolume("cache")}}, true
		},
		Volumes: []swarm.KeptVolume{
			{ID: "shop/files", Fault: swarm.VolumeStale}, {ID: "shop/cache"}, {ID: "shop/unused", Fault: swarm.VolumeMissing},
		},
		Tasks: map[swarm.StackName][]swarm.Task{"shop": {
			writer("shop/db", 1, time.Hour, swarm.TaskHealthy), writer("shop/db", 1, time.Minute, swarm.TaskPrepared),
			writer("shop/ended", 1, time.Hour, swarm.TaskStopped), writer("shop/ended", 1, time.Minute, swarm.TaskPrepared),
			writer("shop/pulls", 1, time.Hour, swarm.TaskHealthy), writer("shop/pulls", 1, time.Minute, swarm.TaskPreparing),
			writer("shop/scaled", 1, time.Hour, swarm.TaskHealthy), writer("shop/scaled", 2, time.Minute, swarm.TaskPrepared),
			run("shop/fails", 30*time.Minute, swarm.TaskFailed), run("shop/hangs", 90*time.Minute, swarm.TaskHealthy),
			run("shop/works", 30*time.Minute, swarm.TaskComplete),
		}},
	}
	want := []Condition{
		{"shop/db", "awaiting_writer"}, {"shop/fails", "cron_failed"}, {"shop/files", "volume_stale"},
		{"shop/hangs", "cron_overdue"}, {"shop/web", "unserved"},
	}
	if got := snap.Conditions(); !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestStopFirstUpdateIsAwaitingWriterAtOnceButNoProblem(t *testing.T) {
	e := newEstate()
	next := e.Tasks["shop"][0]
	next.Exclusive, next.Created, next.Status = true, noon, swarm.TaskStatus{State: swarm.TaskPrepared}
	e.Tasks["shop"] = append(e.Tasks["shop"], next)
	for waited, want := range map[time.Duration]bool{0: false, writerGrace: false, time.Minute: true} {
		e.Now = noon.Add(waited)
		page := New(e.Snapshot)
		if got := page.Conditions(); !slices.Equal(got, []Condition{{next.Service, "awaiting_writer"}}) {
			t.Errorf("after %s, the conditions are %v", waited, got)
		}
		if slices.ContainsFunc(page.Problems, func(p Problem) bool { return p.Code == codeAwaitingWriter }) != want {
			t.Errorf("after %s, the problems are %+v", waited, page.Problems)
		}
	}
}
