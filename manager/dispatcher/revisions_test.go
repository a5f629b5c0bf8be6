package dispatcher

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// acceptServices accepts a revision of the stack shop with the given services.
func (m *manager) acceptServices(services ...swarm.Service) {
	m.t.Helper()
	data, err := codec.Encode(swarm.Stack{Name: "shop", Services: services})
	if err != nil {
		m.t.Fatal(err)
	}
	content, err := m.blobs.Put(m.t.Context(), data)
	if err != nil {
		m.t.Fatal(err)
	}
	m.propose(store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{
		{Name: "shop", Head: swarm.Rendered{Revision: "main@sha1:2", Content: content}},
	}}})
}

func TestDependencyDepthIsSentToCurrentAgents(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.acceptServices(
			swarm.Service{Name: "api", DependsOn: []swarm.Dependency{{Service: "db"}}},
			swarm.Service{Name: "db"},
			swarm.Service{Name: "web", DependsOn: []swarm.Dependency{{Service: "api"}, {Service: "db"}}})
		m.shop(m.task(web1, "n1"), m.task(web2, "n2"))
		for agent, want := range map[*puppet]int{m.joinAs("n1", swarm.Level): 2, m.joinAs("n2", 14): 0} {
			within(t, "the task arrives with its depth", func() bool {
				tasks := agent.now().Assignment.Tasks
				return len(tasks) == 1 && tasks[0].Depth == want && len(tasks[0].DependsOn) == want
			})
		}
	})
}

func TestNeededImagesCoverOnlyNodesStacks(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		busy, idle := m.join("n1", wire.Held{}), m.join("n2", wire.Held{})
		if needed, err := busy.client.NeededImages(t.Context(), busy.welcome.Session); err == nil {
			t.Errorf("got %v for an unreadable revision, want an error", needed)
		}
		m.acceptServices(swarm.Service{Name: "job", Task: swarm.TaskSpec{Manifest: "sha256:a"}})
		for agent, want := range map[*puppet][]swarm.NeededImage{busy: {{Manifest: "sha256:a", Service: "shop/job"}}, idle: nil} {
			if needed, err := agent.client.NeededImages(t.Context(), agent.welcome.Session); err != nil || !slices.Equal(needed, want) {
				t.Errorf("got %v, %v; want %v", needed, err, want)
			}
		}
	})
}

func TestRollbackNeedsPreviousHealthyRevision(t *testing.T) {
	ended := func(content swarm.Digest, phase swarm.Phase) swarm.Ended {
		return swarm.Ended{To: swarm.Rendered{Content: content}, Phase: phase}
	}
	got := neededRevisions(swarm.StackRecord{
		Accepted: swarm.Rendered{Content: "v5"}, Healthy: swarm.Rendered{Content: "v4"},
		History: []swarm.Ended{
			ended("v4", swarm.PhaseHealthy), ended("v4", swarm.PhaseHealthy), // a restart
			ended("v3", swarm.PhaseRolledBack), ended("v2", swarm.PhaseHealthy), ended("v1", swarm.PhaseHealthy),
		},
	})
	if want := []neededRevision{{"v4", false}, {"v5", false}, {"v2", true}}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

func TestOOMKillEventsAreThrottled(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		m := newManager(t)
		m.shop(m.task(web1, "n1"))
		agent := m.join("n1", wire.Held{})
		for kills := 1; kills <= 5; kills++ {
			agent.send(wire.FromAgent{Reports: []wire.Report{{Task: web1, Status: swarm.TaskStatus{State: swarm.TaskHealthy, OOMKills: kills}}}})
			within(t, "the count is stored", func() bool { return m.status(web1).OOMKills == kills })
		}
		events := slices.DeleteFunc(m.store.View().Events(0, 100), func(e swarm.Event) bool { return !strings.Contains(e.Text, "out of memory") })
		if len(events) != 3 || events[0].Task != web1 {
			t.Errorf("got %+v, want events for 1, 2 and 4 kills", events)
		}
	})
}
