package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Nodes must be updated even though the stack's content does not change.
func TestNodesReturnPortsToDocker(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		apply := func(reason string) {
			m.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{
				Name: "shop", Head: swarm.Rendered{Revision: "main@sha1:1", Content: "sha256:1"}, Applied: &swarm.Applied{FromDocker: true, Reason: reason},
			}}}})
		}
		apply("it moves from Docker")
		record, _ := m.store.View().Stack("shop")
		m.propose(store.Command{Decide: &store.Decide{
			Decision:  swarm.Decision{Stack: "shop", Version: record.Version},
			Endpoints: []swarm.Endpoint{{Service: "shop/web", Ports: []swarm.Port{{Published: 80, Target: 80}}}},
		}})
		sees := func(services []swarm.AssignedService, gives bool) bool {
			return len(services) == 1 && services[0].TakesPorts && services[0].GivesPorts == gives
		}
		node := m.joinAs("n2", givesPortsLevel)
		within(t, "the node takes the port", func() bool { return sees(node.now().Assignment.Services, false) })
		apply(swarm.ToDocker)
		within(t, "the node returns the port", func() bool { return sees(node.now().Assignment.Services, true) })
		older := m.joinAs("n3", givesPortsLevel-1)
		within(t, "an older node keeps the port", func() bool { return sees(older.now().Assignment.Services, false) })
	})
}
