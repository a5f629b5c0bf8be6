package status

import (
	"slices"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPlannedStopIsNoOutageUnlessTheServiceStaysAway(t *testing.T) {
	place := func(next *swarm.Task, state swarm.TaskState, ago time.Duration) {
		next.Node, next.Status = "w1", swarm.TaskStatus{State: state, Since: noon.Add(-ago)}
	}
	addWeb := func(e *estate, needs ...swarm.Dependency) {
		content := e.contents[e.Stacks[0].Healthy.Content]
		content.Services = append(content.Services, swarm.Service{Name: "web", Mode: swarm.Replicated, Replicas: 1, DependsOn: needs})
	}
	for name, tt := range map[string]struct {
		arrange func(e *estate, stopped, next *swarm.Task)
		outage  bool
	}{
		"being backed up": {func(e *estate, _, _ *swarm.Task) { e.Volumes[0].Held = true }, false},
		"being moved":     {func(e *estate, _, _ *swarm.Task) { e.Volumes[0].Move = &swarm.VolumeMove{To: "w2"} }, false},
		"starting again":  {func(_ *estate, _, next *swarm.Task) { place(next, swarm.TaskStarting, time.Minute) }, false},
		"starting while the drained node shuts down": {func(e *estate, stopped, next *swarm.Task) {
			place(next, swarm.TaskStarting, time.Minute)
			stopped.Node = "w2"
			e.down(2)
		}, false},
		"starting after its node was lost": {func(e *estate, stopped, next *swarm.Task) {
			place(next, swarm.TaskStarting, time.Minute)
			stopped.Node, stopped.Status.State = "w2", swarm.TaskHealthy
			e.down(2)
		}, true},
		"a dependent fails too": {func(e *estate, _, _ *swarm.Task) {
			e.Volumes[0].Held = true
			addWeb(e, swarm.Dependency{Service: "db"})
		}, false},
		"another service fails": {func(e *estate, _, _ *swarm.Task) { e.Volumes[0].Held = true; addWeb(e) }, true},
		"the backup hangs": {func(e *estate, stopped, _ *swarm.Task) {
			e.Volumes[0].Held, stopped.DesiredAt = true, noon.Add(-2*time.Hour)
		}, true},
		"the node dies":         {func(e *estate, _, _ *swarm.Task) { e.Volumes[0].Held = true; e.down(1) }, true},
		"cannot be scheduled":   {func(*estate, *swarm.Task, *swarm.Task) {}, true},
		"fails to start":        {func(_ *estate, _, next *swarm.Task) { place(next, swarm.TaskFailed, 0) }, true},
		"never becomes healthy": {func(_ *estate, _, next *swarm.Task) { place(next, swarm.TaskStarting, time.Hour) }, true},
		"had crashed": {func(e *estate, stopped, _ *swarm.Task) {
			e.Volumes[0].Held, stopped.Excused, stopped.Status.State = true, "", swarm.TaskFailed
		}, true},
	} {
		e := newEstate()
		tasks := append(e.Tasks["shop"], swarm.Task{
			ID: "shop/db.1.b", Service: "shop/db", Slot: 1, Desired: swarm.DesiredRun, Created: noon, Status: swarm.TaskStatus{State: swarm.TaskNew},
		})
		e.Tasks["shop"] = tasks
		stopped := &tasks[0]
		stopped.Excused, stopped.Desired, stopped.DesiredAt, stopped.Status.State = "volume is being backed up", swarm.DesiredStop, noon.Add(-5*time.Minute), swarm.TaskStopped
		tt.arrange(e, stopped, &tasks[1])
		if planned := slices.ContainsFunc(New(e.Snapshot).Problems, func(p Problem) bool { return p.Kind == "WAIT" }); planned == tt.outage {
			t.Errorf("%s: status calls the stop planned: %t", name, planned)
		}
		news := e.NewsOf(e.Stacks[0], noon.Add(-time.Minute))
		if outage := news.Runtime != ""; outage != tt.outage || !outage && news.AskAt.IsZero() {
			t.Errorf("%s: got %+v, want outage = %t", name, news, tt.outage)
		}
	}
}

func TestFailedMoveSaysWhetherItStoppedTheServices(t *testing.T) {
	e := newEstate()
	for _, precopy := range []bool{true, false} {
		e.Volumes[0].Move = &swarm.VolumeMove{To: "w2", Ended: noon, Problem: "disk full", Synced: true, Precopy: precopy}
		if got := e.VolumeOf(e.Volumes[0]).Move.Precopy; got != precopy {
			t.Errorf("precopy = %t, want %t", got, precopy)
		}
	}
}
