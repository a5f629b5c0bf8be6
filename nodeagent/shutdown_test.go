package nodeagent

import (
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/agenttest"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestShutdownStopsDependentsFirstAndBootRestartsThem(t *testing.T) {
	bubble(t, func(n *node) {
		n.runtime.Behave = func(runtime.Container) agenttest.Behaviour { return agenttest.Behaviour{Term: time.Hour} }
		task := func(id swarm.TaskID, depth int, signal string, grace time.Duration) swarm.AssignedTask {
			service, _, _ := strings.Cut(string(id), ".")
			return swarm.AssignedTask{
				ID: id, Service: swarm.ServiceID(service), Slot: 1, Desired: swarm.DesiredRun, Depth: depth,
				Spec: n.manager.spec(swarm.TaskSpec{StopSignal: signal, StopGrace: grace}),
			}
		}
		assignment := swarm.Assignment{Tasks: []swarm.AssignedTask{
			task("blog/db.1.a", 0, "SIGINT", time.Second),
			task("blog/web.1.a", 1, "SIGTERM", 30*time.Second),
			task("shop/db.1.a", 0, "SIGINT", 2*time.Minute),
			task("shop/web.1.a", 2, "SIGQUIT", 10*time.Second),
		}}
		n.manager.assign(assignment)
		time.Sleep(time.Second) // let the assignment be saved
		n.stop()
		n.runtime.Told()

		go StopContainers(n.t.Context(), n.agent)
		for _, step := range []struct {
			after time.Duration
			want  []string
		}{
			{time.Second, []string{"stop blog/web.1.a SIGTERM 30s", "stop shop/web.1.a SIGQUIT 10s"}},
			{10 * time.Second, []string{"stop shop/db.1.a SIGINT 2m0s"}},
			{20 * time.Second, []string{"stop blog/db.1.a SIGINT 1s"}},
			{2 * time.Minute, nil},
		} {
			time.Sleep(step.after)
			if got := slices.Sorted(slices.Values(n.runtime.Told())); !slices.Equal(got, step.want) {
				t.Errorf("got %q, want %q", got, step.want)
			}
		}
		if running := n.runtime.Running(); len(running) > 0 {
			t.Fatalf("still running: %v", running)
		}

		n.reboot = true
		n.start()
		time.Sleep(2 * aloneAfter)
		synctest.Wait()
		if running := n.runtime.Running(); len(running) != len(assignment.Tasks) {
			t.Errorf("running after boot = %v, want all tasks", running)
		}
	})
}

func TestShutdownWaitsForTheLastSyncAndBootRestartsTasks(t *testing.T) {
	for name, synced := range map[string]bool{"the leader syncs": true, "no sync starts": false} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *node) {
				assignment := one(web, n.manager.spec(swarm.TaskSpec{}), swarm.DesiredRun)
				assignment.Stamps = []swarm.AssignedVolume{{ID: "shop/data", Unsynced: true}}
				n.manager.assign(assignment)
				time.Sleep(time.Second)
				if !NeedsFinalSync(n.agent) {
					t.Fatal("NeedsFinalSync = false, want true")
				}
				var done atomic.Bool
				go func() { StopAndSync(n.t.Context(), n.agent); done.Store(true) }()
				time.Sleep(finalSyncIdleTimeout / 2)
				if running := n.runtime.Running(); len(running) > 0 || !n.agent.describe().Halted || done.Load() {
					t.Errorf("running: %v, done: %t; want a halted node that waits", running, done.Load())
				}
				n.is(web, "healthy, its node is shutting down")

				assignment.Stamps = []swarm.AssignedVolume{{ID: "shop/data", Unsynced: !synced}}
				assignment.Tasks = append(assignment.Tasks, one("shop/web.2.a", assignment.Tasks[0].Spec, swarm.DesiredRun).Tasks...)
				n.manager.assign(assignment)
				time.Sleep(time.Second)
				if running := n.runtime.Running(); len(running) > 0 || done.Load() != synced {
					t.Errorf("running: %v, done: %t; want none and %t", running, done.Load(), synced)
				}
				if time.Sleep(finalSyncIdleTimeout); !done.Load() {
					t.Error("the shutdown still waits")
				}

				n.stop()
				n.reboot = true
				n.start()
				time.Sleep(2 * aloneAfter)
				if running := n.runtime.Running(); len(running) != 2 || n.agent.describe().Halted {
					t.Errorf("running after boot = %v, want both tasks on a node that is not halted", running)
				}
			})
		})
	}
}
