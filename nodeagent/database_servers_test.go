package nodeagent

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestSecondDatabaseServerWaitsRegardlessOfAssignment(t *testing.T) {
	const first, second = swarm.TaskID("shop/db.1.a"), swarm.TaskID("shop/db.2.b")
	type change func(*swarm.AssignedTask, *swarm.TaskSpec)
	run := func(command ...string) change {
		return func(task *swarm.AssignedTask, spec *swarm.TaskSpec) {
			task.Slot, task.Run, task.Job, spec.Once = 0, true, true, &swarm.Once{Command: command}
		}
	}
	for name, c := range map[string]struct {
		change change
		waits  bool
	}{
		"a second replica":    {func(*swarm.AssignedTask, *swarm.TaskSpec) {}, true},
		"another service":     {func(task *swarm.AssignedTask, _ *swarm.TaskSpec) { task.Service = "shop/reports" }, true},
		"a run of the server": {run(), true},
		"a run of a client":   {run("psql", "-h", "db"), false},
		"a derived image": {func(task *swarm.AssignedTask, spec *swarm.TaskSpec) {
			task.Database.Product, spec.Image = "PostgreSQL", "acme/db"
		}, true},
		"a backup script": {func(task *swarm.AssignedTask, spec *swarm.TaskSpec) {
			task.Service, spec.Command = "shop/backup", []string{"/backup.sh"}
		}, false},
		"its own directory": {func(_ *swarm.AssignedTask, spec *swarm.TaskSpec) { spec.Mounts[0].Subpath = "2" }, false},
	} {
		t.Run(name, func(t *testing.T) {
			bubble(t, func(n *node) {
				server := func(id swarm.TaskID, slot int, edit change) swarm.AssignedTask {
					task := swarm.AssignedTask{ID: id, Service: "shop/db", Slot: slot, Desired: swarm.DesiredRun}
					spec := swarm.TaskSpec{Image: "postgres:17", Mounts: []swarm.Mount{{Kind: swarm.MountVolume, Source: "data", Target: "/var/lib/postgresql/data"}}}
					edit(&task, &spec)
					task.Spec = n.manager.spec(spec)
					return task
				}
				running := server(first, 1, func(*swarm.AssignedTask, *swarm.TaskSpec) {})
				n.manager.assign(swarm.Assignment{Tasks: []swarm.AssignedTask{running}})
				n.manager.assign(swarm.Assignment{Tasks: []swarm.AssignedTask{running, server(second, 2, c.change)}})
				synctest.Sleep(30 * time.Second)
				if c.waits {
					n.is(second, "prepared, is waiting for shop/db.1.a to stop, because both write the same data")
					n.runtime.End(first, runtime.Exit{})
					synctest.Sleep(time.Second)
				}
				n.is(second, "healthy")
			})
		})
	}
}
