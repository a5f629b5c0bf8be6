package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func (s *site) hasLiveTasks(want int) {
	s.Helper()
	s.until("the stack has its replicas", func(v *store.View) bool {
		live := 0
		for _, task := range v.Tasks("shop") {
			if task.Status.State.Live() {
				live++
			}
		}
		return live == want
	})
}

func scaledSite(t *testing.T, replicas int) *site {
	s := newSite(t)
	s.image("1")
	s.image("2")
	s.pushWeb("1", "")
	s.healthy("shop")
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": replicas}, "ana"))
	s.hasLiveTasks(replicas)
	return s
}

func TestOnlyAHealthyCommitEndsAScale(t *testing.T) {
	for name, replicas := range map[string]int{"up": 3, "to zero": 0} {
		t.Run(name, func(t *testing.T) {
			s := scaledSite(t, replicas)
			s.pushFailing("shop", monitored("2", ""))
			s.hasLiveTasks(replicas)
			must(t, s.manager.Retry(t.Context(), "shop", "ana"))
			s.failNextTask("shop", swarm.PhaseRolledBack)
			s.hasLiveTasks(replicas)

			s.pushWeb("2", "")
			if r := s.healthy("shop"); r.Scale != nil || r.ScaleEnds != nil {
				t.Errorf("the healthy commit left the scale %v, ending with %v", r.Scale, r.ScaleEnds)
			}
			s.hasLiveTasks(1)
		})
	}
}

func TestRollbackOfAPausedRolloutReturnsToTheScale(t *testing.T) {
	s := scaledSite(t, 0)
	pausing := strings.Replace(web("2", ""), "monitor: 0s", "monitor: 1h, failure_action: pause", 1)
	s.push(map[string]string{"shop/compose.yaml": pausing})
	paused := s.failNextTask("shop", swarm.PhasePaused)
	_, err := s.manager.Rollback(t.Context(), "shop", "", "ana")
	must(t, err)
	s.rolloutEnds(paused.Rollout.ID+1, swarm.PhaseHealthy)
	s.hasLiveTasks(0)
}

func TestScaleDuringARolloutAppliesToBothRevisions(t *testing.T) {
	s := scaledSite(t, 0)
	s.push(monitored("2", ""))
	s.hasLiveTasks(1)
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 2}, "ana"))
	s.hasLiveTasks(2)
	s.failNextTask("shop", swarm.PhaseRolledBack)
	s.hasLiveTasks(2)
}
