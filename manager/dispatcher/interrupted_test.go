package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAReturningNodesTasksAreUnreadyBeforeItsFirstReport(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		const own, foreign = "shop/web.1.a", "shop/web.2.a"
		m := newManager(t)
		w1, w2 := m.join("w1", wire.Held{}), m.join("w2", wire.Held{})
		m.shop(m.task(own, "w1"), m.task(foreign, "w2"))
		w1.report(own, swarm.TaskHealthy, "")
		w2.report(foreign, swarm.TaskHealthy, "")
		w1.mute()
		within(t, "w1 is down", func() bool {
			node, _ := m.store.View().Node("w1")
			return node.State == swarm.NodeDown
		})

		unready := swarm.TaskStatus{State: swarm.TaskHealthy, Unready: true}
		w1, err := m.greet(wire.Held{}, wire.Hello{Node: "w1", Interrupted: []wire.Report{{Task: own, Status: unready}, {Task: foreign, Status: unready}}})
		if err != nil || !m.status(own).Unready || m.status(foreign).Unready {
			t.Fatalf("got %+v for its task and %+v for another node's, with error %v", m.status(own), m.status(foreign), err)
		}
		w1.report(own, swarm.TaskHealthy, "")
		within(t, "the task serves again", func() bool { return !m.status(own).Unready })
	})
}
