package dispatcher

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestOneTaskOfAReplicaHasItsNames(t *testing.T) {
	task := func(id string, state swarm.TaskState, desired swarm.Desired) swarm.Task {
		t := swarm.Task{
			ID: swarm.TaskID(id), Service: "shop/web", Slot: 1, Node: "n1", Desired: desired, Status: swarm.TaskStatus{State: state},
			Addresses: []swarm.Address{{Network: "shop/default", IP: "10.0.0.2"}},
		}
		if id == "new" {
			t.Created = time.Unix(1, 0)
		}
		return t
	}
	lost := task("old", swarm.TaskHealthy, swarm.DesiredRun)
	lost.Node = "down"
	prepared, starting := task("new", swarm.TaskPrepared, swarm.DesiredPrepare), task("new", swarm.TaskStarting, swarm.DesiredRun)
	for name, test := range map[string]struct {
		tasks oneStack
		want  string
	}{
		"the old task serves":         {oneStack{task("old", swarm.TaskHealthy, swarm.DesiredRun), starting}, "new:0:"},
		"the old task is stopping":    {oneStack{task("old", swarm.TaskHealthy, swarm.DesiredStop), prepared}, "new:0: old:1:db"},
		"the old task has exited":     {oneStack{task("old", swarm.TaskStopped, swarm.DesiredStop), prepared}, "new:1:db"},
		"the old task does not exit":  {oneStack{task("old", swarm.TaskHealthy, swarm.DesiredStop), starting}, "new:1:db old:0:"},
		"the old task's node is down": {oneStack{lost, prepared}, "new:1:db"},
	} {
		service := newStackParts(test.tasks, "shop", func(swarm.Digest) Facts { return Facts{Checked: true, Hostname: "db"} }).services[0]
		var named []string
		for _, b := range service.Named {
			named = append(named, fmt.Sprintf("%s:%d:%s", b.Task, b.Slot, b.Hostname))
		}
		if got := strings.Join(named, " "); got != test.want {
			t.Errorf("%s: got %q, want %q", name, got, test.want)
		}
		if old := withoutNamedTasks(swarm.Assignment{Services: []swarm.AssignedService{service.AssignedService}}); old.Services[0].Named != nil {
			t.Errorf("%s: named tasks were sent to an older agent", name)
		}
	}
}
