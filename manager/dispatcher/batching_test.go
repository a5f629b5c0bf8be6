package dispatcher

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestNewBackendsAreBatchedOnlyWhileManyArePending(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		var tasks []swarm.Task
		for slot := range minPendingReplicas + 5 {
			task := m.task(swarm.TaskID(fmt.Sprintf("shop/web.%d.a", slot+1)), "n1")
			task.Slot = slot + 1
			tasks = append(tasks, task)
		}
		m.shop(tasks...)
		m.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{Name: "blog"}}}})
		p := m.join("n1", wire.Held{})

		report := func(i int, status swarm.TaskState) {
			p.report(tasks[i].ID, status, "")
			for m.status(tasks[i].ID).State != status {
				time.Sleep(time.Millisecond)
			}
		}
		expect := func(when string, want int) {
			t.Helper()
			synctest.Wait()
			if got := len(p.now().Assignment.Services[0].Backends); got != want {
				t.Fatalf("%s, the node has %d backends, want %d", when, got, want)
			}
		}
		report(0, swarm.TaskHealthy)
		expect("after the first replica started", 1)
		report(1, swarm.TaskHealthy)
		expect("during a batch", 1)
		time.Sleep(backendBatchWindow)
		expect("after the batch window", 2)

		report(2, swarm.TaskHealthy)
		report(3, swarm.TaskHealthy)
		report(0, swarm.TaskFailed)
		expect("after a replica failed", 3)

		report(4, swarm.TaskHealthy)
		expect("during the next batch", 3)
		decide := func(d swarm.Decision) {
			blog, _ := m.store.View().Stack("blog")
			d.Stack, d.Version = "blog", blog.Version
			m.propose(store.Command{Decide: &store.Decide{Decision: d}})
		}
		draining := m.task("blog/web.1.a", "n2")
		draining.Service, draining.Addresses, draining.Desired = "blog/web", nil, swarm.DesiredDrain
		decide(swarm.Decision{Create: []swarm.Task{draining}})
		expect("while another stack drains", 4)
		decide(swarm.Decision{Forget: []swarm.TaskID{draining.ID}})

		report(5, swarm.TaskHealthy)
		expect("with few replicas pending", 5)
	})
}
