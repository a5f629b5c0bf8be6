package dispatcher

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestNodesHearThatPortsGoBackToDocker: the stack's content is the same all the time.
func TestNodesHearThatPortsGoBackToDocker(t *testing.T) {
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
	node := m.joinAs("n2", swarm.TakesPortsLevel)
	hears := func(gives bool) func() bool {
		return func() bool {
			services := node.now().Assignment.Services
			return len(services) == 1 && services[0].TakesPorts && services[0].GivesPorts == gives
		}
	}
	within(t, "the node takes the port", hears(false))
	apply(swarm.ToDocker)
	within(t, "the node gives it back", hears(true))
}
