package nodeagent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

type postgresIn map[swarm.TaskID][]string

func (p postgresIn) PostgresDirs(id swarm.TaskID) []string { return p[id] }

func TestASecondContainerWaitsForAnEmbeddedServer(t *testing.T) {
	const first, second, third = swarm.TaskID("shop/app.1.a"), swarm.TaskID("shop/app.2.b"), swarm.TaskID("shop/app.1.c")
	for name, c := range map[string]struct {
		dir   string
		once  *swarm.Once
		waits bool
	}{
		"a replica":                   {dir: "/data/postgres", waits: true},
		"a server outside the volume": {dir: "/tmp/postgres"},
		"a run of a shell":            {dir: "/data/postgres", once: &swarm.Once{Command: []string{"sh"}}},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *node) {
				n.agent.runtime.postgres = postgresIn{first: {c.dir}}
				task := func(id swarm.TaskID, slot int, once *swarm.Once) swarm.AssignedTask {
					spec := swarm.TaskSpec{Image: "acme/all-in-one", Once: once, Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/data"}}}
					return swarm.AssignedTask{ID: id, Service: "shop/app", Slot: slot, Desired: swarm.DesiredRun, Spec: n.manager.spec(spec)}
				}
				assign := func(tasks ...swarm.AssignedTask) {
					n.manager.assign(swarm.Assignment{Tasks: tasks})
					synctest.Sleep(30 * time.Second)
				}
				assign(task(first, 1, nil))
				assign(task(first, 1, nil), task(second, 2, c.once))
				if c.waits {
					n.is(second, "prepared, is waiting for shop/app.1.a to stop, because both write the same data")
					n.runtime.End(first, runtime.Exit{})
					assign(task(second, 2, nil))
					assign(task(second, 2, nil), task(third, 1, nil)) // the second has not started its server yet
					n.is(third, "prepared, is waiting for shop/app.2.b to stop, because both write the same data")
				}
				n.is(second, "healthy")
			})
		})
	}
}
