package dispatcher

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestStartingTasksAreListedWhileNoReplicaIsHealthy(t *testing.T) {
	task := func(slot int, state swarm.TaskState, desired swarm.Desired, node swarm.NodeID) swarm.Task {
		return swarm.Task{ID: swarm.TaskID(fmt.Sprint(slot)), Service: "shop/web", Slot: slot, Node: node, Desired: desired, Status: swarm.TaskStatus{State: state}}
	}
	starting := task(1, swarm.TaskStarting, swarm.DesiredRun, "n1")
	rebooted := task(2, swarm.TaskHealthy, swarm.DesiredRun, "n2")
	rebooted.Status.Unready = true
	for name, test := range map[string]struct {
		other swarm.Task
		want  string
	}{
		"both starting":                 {task(2, swarm.TaskStarting, swarm.DesiredRun, "n2"), "[1 2]"},
		"other starting after a reboot": {rebooted, "[1 2]"},
		"other healthy":                 {task(2, swarm.TaskHealthy, swarm.DesiredRun, "n2"), "[]"},
		"other draining":                {task(2, swarm.TaskHealthy, swarm.DesiredDrain, "n2"), "[1]"},
		"other has no container yet":    {task(2, swarm.TaskPreparing, swarm.DesiredRun, "n2"), "[1]"},
		"other stopping":                {task(2, swarm.TaskStarting, swarm.DesiredStop, "n2"), "[1]"},
		"other starting on a down node": {task(2, swarm.TaskStarting, swarm.DesiredRun, "down"), "[1]"},
	} {
		service := newStackParts(oneStack{starting, test.other}, "shop", func(swarm.Digest) Facts { return Facts{Checked: true} }).services[0]
		var listed []swarm.TaskID
		for _, b := range service.Starting {
			listed = append(listed, b.Task)
		}
		if got := fmt.Sprint(listed); got != test.want {
			t.Errorf("%s: starting tasks = %s, want %s", name, got, test.want)
		}
		if old := withoutLevel15(swarm.Assignment{Services: []swarm.AssignedService{service.AssignedService}}); old.Services[0].Starting != nil {
			t.Errorf("%s: starting tasks were sent to an older agent", name)
		}
	}
}

func TestReplacementWithClosedPortsGetsNoTrafficDespiteItsHealthCheck(t *testing.T) {
	old := swarm.Task{ID: "1", Service: "shop/web", Slot: 1, Node: "n1", Desired: swarm.DesiredRun, Status: swarm.TaskStatus{State: swarm.TaskHealthy}}
	next := old
	next.ID, next.Created = "2", old.Created.Add(1)
	for closed, want := range map[swarm.ClosedPorts]int{{}: 2, {Loopback: "80"}: 1} {
		next.Status.Closed = closed
		service := newStackParts(oneStack{old, next}, "shop", func(swarm.Digest) Facts { return Facts{Checked: true} }).services[0]
		if len(service.Backends) != want || service.Backends[0].Task != old.ID {
			t.Errorf("with %+v, the backends are %+v", closed, service.Backends)
		}
	}
}

func TestOnlyPortsOfTheHealthyRevisionCountAsClosedBefore(t *testing.T) {
	status := func(second int64, closed swarm.PortSet) swarm.TaskStatus {
		return swarm.TaskStatus{Healthy: time.Unix(second, 0), Closed: swarm.ClosedPorts{Unused: closed}}
	}
	closed := closedBefore([]swarm.Task{
		{Service: "shop/web", Status: status(2, "80, 81")},
		{Service: "shop/web", Status: swarm.TaskStatus{Closed: swarm.ClosedPorts{Unused: "82"}}},
		{Service: "shop/api", Status: status(2, "")},
		{Service: "shop/api", Status: status(1, "80")},
	})
	if closed["shop/api"] != "" {
		t.Errorf("api has listened since, but its closed ports are %q", closed["shop/api"])
	}
	task := swarm.AssignedTask{Startup: swarm.Startup{ClosedBefore: closed["shop/web"]}}
	if got := completeStartup(&task, serviceSummary{}, serviceSummary{ports: []uint16{80, 82}}).ClosedBefore; got != "80" {
		t.Errorf("the closed ports of web are %q, want 80", got)
	}
}

func TestOnlyANewVersionIsCheckedForPortsThatItsServiceLacks(t *testing.T) {
	accepted := serviceSummary{spec: "new", startup: swarm.Startup{Ports: []swarm.Port{{Target: 80}}}}
	for _, c := range []struct {
		task, healthy swarm.Digest
		want          int
	}{{"new", "", 1}, {"new", "old", 1}, {"new", "new", 0}, {"superseded", "old", 0}} {
		startup := completeStartup(&swarm.AssignedTask{Spec: c.task}, accepted, serviceSummary{spec: c.healthy})
		if len(startup.Ports) != c.want {
			t.Errorf("%+v: the ports are %v", c, startup.Ports)
		}
	}
}
