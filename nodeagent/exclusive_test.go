package nodeagent

import (
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func writer(n *node, id swarm.TaskID, service swarm.ServiceID, slot int, mount swarm.Mount) swarm.AssignedTask {
	spec := n.manager.spec(swarm.TaskSpec{Mounts: []swarm.Mount{mount}, StopGrace: time.Minute})
	return swarm.AssignedTask{ID: id, Service: service, Slot: slot, Spec: spec, Desired: swarm.DesiredRun, Exclusive: true}
}

var dataVolume = swarm.Mount{Kind: swarm.MountVolume, Source: "shop/data", Target: "/data"}

func TestSecondWriterWaitsRegardlessOfAssignment(t *testing.T) {
	const first, second = swarm.TaskID("shop/db.1.a"), swarm.TaskID("shop/new.b")
	for name, c := range map[string]struct {
		change func(n *node, running, next *swarm.AssignedTask)
		waits  bool
	}{
		"the same replica": {func(*node, *swarm.AssignedTask, *swarm.AssignedTask) {}, true},
		"another replica that is stopping": {func(_ *node, running, next *swarm.AssignedTask) {
			running.Desired, next.Slot = swarm.DesiredStop, 2
		}, true},
		"a service that is being removed": {func(_ *node, running, next *swarm.AssignedTask) {
			running.Desired, next.Service = swarm.DesiredRemove, "shop/postgres"
		}, true},
		"the same anonymous volumes": {func(_ *node, _, next *swarm.AssignedTask) {
			next.Exclusive, next.ExclusiveLineage, next.Lineage = false, true, first
		}, true},
		"new anonymous volumes":            {func(_ *node, _, next *swarm.AssignedTask) { next.Exclusive, next.ExclusiveLineage = false, true }, false},
		"a pre_start step":                 {func(_ *node, running, _ *swarm.AssignedTask) { running.Run = true }, true},
		"a service that opted out":         {func(_ *node, _, next *swarm.AssignedTask) { next.Exclusive = false }, false},
		"a replica that an operator added": {func(_ *node, _, next *swarm.AssignedTask) { next.Slot = 2 }, false},
		"a service that shares the volume": {func(_ *node, _, next *swarm.AssignedTask) { next.Service = "shop/worker" }, false},
		"the same database in another stack": {func(_ *node, _, next *swarm.AssignedTask) {
			next.Service, next.DataPaths = "data/db", []string{"/data"}
		}, true},
		"a stack that shares the volume": {func(_ *node, _, next *swarm.AssignedTask) { next.Service = "data/db" }, false},
		"another volume": {func(n *node, _, next *swarm.AssignedTask) {
			*next = writer(n, second, "shop/db", 1, swarm.Mount{Kind: swarm.MountVolume, Source: "shop/other", Target: "/data"})
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *node) {
				n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Term: time.Hour} }
				running, next := writer(n, first, "shop/db", 1, dataVolume), writer(n, second, "shop/db", 1, dataVolume)
				n.manager.assign(swarm.Assignment{Tasks: []swarm.AssignedTask{running}})
				c.change(n, &running, &next)
				n.manager.assign(swarm.Assignment{Tasks: []swarm.AssignedTask{running, next}})
				time.Sleep(30 * time.Second)
				synctest.Wait()
				if !c.waits {
					n.is(second, "healthy")
					return
				}
				n.is(second, "prepared, is waiting for shop/db.1.a to stop, because both write the same data")
				n.runtime.End(first, runtime.Exit{})
				time.Sleep(time.Second)
				synctest.Wait()
				n.is(second, "healthy")
			})
		})
	}
}

func TestOnlyOneOfTwoSimultaneousWritersStarts(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Copy: time.Second} }
		directory := swarm.Mount{Kind: swarm.MountBind, Source: "/srv/db", Target: "/data"}
		n.manager.assign(swarm.Assignment{Tasks: []swarm.AssignedTask{
			writer(n, "shop/db.1.a", "shop/db", 1, directory), writer(n, "shop/db.1.b", "shop/db", 1, directory),
		}})
		time.Sleep(time.Minute)
		synctest.Wait()
		starts := slices.DeleteFunc(n.runtime.Told(), func(call string) bool { return !strings.HasPrefix(call, "start ") })
		if len(starts) != 1 {
			t.Errorf("calls: %v, want one start", starts)
		}
	})
}
