package manager

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/internal/history"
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

func TestARenameKeepsTheScaleOfABuiltService(t *testing.T) {
	s := siteWithSteps(t, "")
	s.healthy("shop")
	deploy := func(stack swarm.StackName, digit string, files map[string]string) swarm.StackRecord {
		s.pushAndApprove(files)
		s.finishBuildOf(stack, digit)
		return s.healthy(stack)
	}
	const dockerfile = "FROM scratch\n"
	built := web("1", "    build: app\n    pull_policy: build\n")
	deploy("shop", "a", map[string]string{"shop/compose.yaml": built, "shop/app/Dockerfile": dockerfile})
	must(t, s.manager.Scale(t.Context(), "shop", map[string]int{"web": 0}, "ana"))
	scaled := s.wantOutcome(s.config.Store.View().LastChange(), changelog.Succeeded)
	record := deploy("store", "b", map[string]string{
		"shop/compose.yaml": "", "store/compose.yaml": built + "x-gitswarm: {was: shop}\n", "store/app/Dockerfile": dockerfile,
	})
	if len(record.Scale) == 0 {
		t.Error("the rename ended the scale")
	}
	if id, state := history.Target(record, *scaled.Part("shop")); id != record.Rollout.ID-1 {
		t.Errorf("the scale's version is that of rollout %d (%s), want the one before the rename", id, state)
	}
	if record = deploy("store", "c", map[string]string{"store/app/Dockerfile": dockerfile + "USER 1\n"}); len(record.Scale) > 0 {
		t.Error("a new image did not end the scale")
	}
}
