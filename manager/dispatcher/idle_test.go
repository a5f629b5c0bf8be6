package dispatcher

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Older nodes must not receive the idle state, or they would compute a different hash than the
// manager.
func TestRequestWakesIdlePreview(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		const name = swarm.StackName("pr-42-shop")
		m.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{{
			Name: name, Head: swarm.Rendered{Revision: "main@sha1:1", Content: "sha256:1"}, Preview: &swarm.Preview{Name: "pr-42", IdleAfter: time.Hour},
		}}}})
		record, _ := m.store.View().Stack(name)
		m.propose(store.Command{Decide: &store.Decide{
			Decision:  swarm.Decision{Stack: name, Version: record.Version},
			Endpoints: []swarm.Endpoint{{Service: "pr-42-shop/web", Routes: []swarm.Route{{Name: "web", Port: 80}}}},
		}})
		m.propose(store.Command{SetIdle: &store.SetIdle{Stacks: []swarm.StackName{name}, Idle: true, Index: m.store.View().Index()}})

		newer, older := m.joinAs("n2", idleLevel), m.joinAs("n3", idleLevel-1)
		sees := func(p *puppet, want swarm.Idling) func() bool {
			return func() bool {
				services := p.now().Assignment.Services
				return len(services) == 1 && services[0].Idling == want
			}
		}
		within(t, "the node sees the idle preview", sees(newer, swarm.IsIdle))
		within(t, "the older node sees the service without its idle state", sees(older, 0))
		newer.send(wire.FromAgent{Wanted: []swarm.StackName{"gone", name}})
		within(t, "the preview starts", sees(newer, swarm.MayIdle))
		if record, _ := m.store.View().Stack(name); record.IsIdle() {
			t.Error("the stack is still stored as idle")
		}
	})
}
