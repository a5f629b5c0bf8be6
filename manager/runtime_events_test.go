package manager

import (
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestStackDownEventIsNotRepeatedAfterFailover(t *testing.T) {
	s := newSite(t)
	s.image("1")
	s.push(map[string]string{"shop/compose.yaml": web("1", "    restart: \"no\"\n")})
	s.healthy("shop")
	s.stop() // from here on, the test runs the leader's steps itself with its own clock
	task := s.config.Store.View().Tasks("shop")[0]
	s.propose(store.Command{ReportStatus: &store.ReportStatus{Tasks: []store.TaskReport{{Task: task.ID, Status: swarm.TaskStatus{State: swarm.TaskFailed, Message: "exited 1"}}}}})

	begin, stacks := time.Now(), newAdvancer(s.manager.renderer)
	decideAt := func(after time.Duration) swarm.Decision {
		stackView, _, err := s.manager.viewStack(t.Context(), s.config.Store.View(), "shop")
		must(t, err)
		decision, _ := stacks.runtimeEvent(t.Context(), stackView, begin.Add(after), time.Time{})
		return decision
	}
	if early := decideAt(0); !early.Empty() {
		t.Errorf("immediate events = %+v, want none", early.Events)
	}
	down := decideAt(time.Minute)
	if len(down.Events) != 1 || down.Events[0].Text != "went down: web 0/1: web.1 exited 1" {
		t.Fatalf("events after a minute = %+v", down.Events)
	}
	s.propose(store.Command{Decide: &store.Decide{Decision: down}})

	clear(stacks.unreported) // simulate a new leader
	for _, after := range []time.Duration{2 * time.Minute, 3 * time.Minute, time.Hour} {
		if repeated := decideAt(after); !repeated.Empty() {
			t.Errorf("after %s, got duplicate events %+v", after, repeated.Events)
		}
	}
}
