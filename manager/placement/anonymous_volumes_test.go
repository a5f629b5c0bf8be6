package placement

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/scheduler"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestReplicaTakesOverItsAnonymousVolumesUnlessTheyAreStale(t *testing.T) {
	minute := func(n int) time.Time { return time.Date(2026, 1, 1, 12, n, 0, 0, time.UTC) }
	task := func(id, lineage swarm.TaskID, node swarm.NodeID, from, until int, change ...func(*swarm.Task)) swarm.Task {
		made := swarm.Task{
			ID: id, Service: "shop/db", Slot: 1, Spec: "v1", Node: node, Lineage: lineage, Created: minute(from), Desired: swarm.DesiredRun,
			Status: swarm.TaskStatus{State: swarm.TaskFailed, Started: minute(from), Healthy: minute(from), Since: minute(until)},
		}
		for _, apply := range change {
			apply(&made)
		}
		return made
	}
	unhealthy := func(t *swarm.Task) { t.Status.Healthy = time.Time{} }
	running := func(t *swarm.Task) { t.Status.State = swarm.TaskHealthy }
	rejected := func(t *swarm.Task) {
		t.Status = swarm.TaskStatus{State: swarm.TaskRejected, Cause: swarm.CauseEnvironment, Since: t.Status.Since}
	}
	abandoned := func(t *swarm.Task) { t.Desired, t.DesiredAt = swarm.DesiredStop, minute(1) }
	first := task("a", "", "n1", 0, 1)

	for name, test := range map[string]struct {
		tasks   []swarm.Task
		home    swarm.NodeID
		lineage swarm.TaskID // if it is placed on n1
	}{
		"first start":                {nil, "", ""},
		"crash":                      {[]swarm.Task{first}, "n1", "a"},
		"first task is forgotten":    {[]swarm.Task{task("c", "a", "n1", 2, 3)}, "n1", "a"},
		"another replica":            {[]swarm.Task{task("a", "", "n1", 0, 1, func(t *swarm.Task) { t.Slot = 2 })}, "", ""},
		"a one-off run":              {[]swarm.Task{task("a", "", "n1", 0, 1, func(t *swarm.Task) { t.Run = &swarm.Run{} })}, "", ""},
		"was healthy elsewhere":      {[]swarm.Task{first, task("b", "", "n2", 2, 3)}, "n2", ""},
		"never served elsewhere":     {[]swarm.Task{first, task("b", "", "n2", 2, 3, unhealthy)}, "n1", "a"},
		"outlived a move":            {[]swarm.Task{task("a", "", "n1", 0, 0, running), task("b", "", "n2", 2, 3)}, "n1", "a"},
		"its node reported too late": {[]swarm.Task{task("a", "", "n1", 0, 9, abandoned), task("b", "", "n2", 2, 3)}, "n2", ""},
		"one rejection":              {[]swarm.Task{first, task("b", "a", "n1", 2, 2, rejected)}, "n1", "a"},
		"its node keeps rejecting it": {[]swarm.Task{
			first, task("b", "a", "n1", 2, 2, rejected), task("c", "a", "n1", 3, 3, rejected), task("d", "a", "n1", 4, 4, rejected),
		}, "", "a"},
	} {
		service := swarm.Service{Name: "db", Spec: "v1", Image: swarm.ImageFacts{Volumes: []string{"/data"}}}
		stackView := reconciler.View{Tasks: test.tasks, Nodes: []swarm.Node{{ID: "n1", Description: swarm.NodeDescription{Level: swarm.ComposeLevel}}}}
		next := swarm.Task{ID: "next", Service: "shop/db", Slot: 1, Node: "n1"}
		var wanted scheduler.Wanted
		preferAnonymousVolumeNode(&wanted, stackView, service, next)
		if got := lineageOf(stackView, service, next); got != test.lineage || wanted.Home != test.home {
			t.Errorf("%s: prefers %q and continues %q, want %q and %q", name, wanted.Home, got, test.home, test.lineage)
		}
	}
}
