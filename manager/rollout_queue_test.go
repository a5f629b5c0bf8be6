package manager

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// whileSaturated calls do while further stacks have to wait for their turn.
func (s *site) whileSaturated(do func()) {
	s.Helper()
	s.withAgentPaused(func() {
		s.pushStacks(placement.MaxRolling, web("1", "    scale: 4\n"))
		s.until("the node is saturated", func(*store.View) bool { return s.manager.placer.Saturated() })
		do()
	})
}

func TestPlanRunsThePreflightChecksOfAStackThatWouldWaitForItsTurn(t *testing.T) {
	s := newSite(t)
	s.image("1")
	plan := func(text string) control.StackPlan {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, "shop"), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, "shop", "compose.yaml"), []byte(strings.ReplaceAll(text, "REGISTRY", s.registry)), 0o600))
		result, err := s.manager.Plan(t.Context(), control.PlanRequest{Dir: dir, Stack: "shop"})
		must(t, err)
		return result.Stacks[0]
	}
	s.whileSaturated(func() {
		if got := plan(web("1", "")); got.Problem != nil || len(got.Waits) != 1 {
			t.Errorf("a valid stack has the problem %+v and the waits %q, want only a wait", got.Problem, got.Waits)
		}
		got := plan(web("1", "networks: {default: {external: true, name: missing}}\n"))
		if got.Problem == nil || !strings.Contains(got.Problem.Text, "network not found") {
			t.Errorf("got the problem %+v, want the missing network", got.Problem)
		}
	})
}

func TestManualRollbackDoesNotWaitForItsTurn(t *testing.T) {
	s := newSite(t)
	for _, tag := range []string{"1", "2"} {
		s.image(tag)
		s.pushAndSync(map[string]string{"shop/compose.yaml": web(tag, ""), "blog/compose.yaml": web("1", "")})
		s.waitForImage("shop", tag)
	}
	s.healthy("blog")
	inPhase := func(name swarm.StackName, phase swarm.Phase) {
		t.Helper()
		s.until(string(name)+" is "+string(phase), func(view *store.View) bool {
			record, _ := view.Stack(name)
			return record.Rollout.To == record.Accepted && record.Rollout.Phase == phase
		})
	}
	s.whileSaturated(func() {
		s.pushAndSync(map[string]string{"blog/compose.yaml": web("2", "")})
		inPhase("blog", swarm.PhaseWaiting)
		_, err := s.manager.Rollback(t.Context(), "blog", "", "ana")
		must(t, err)
		inPhase("blog", swarm.PhaseHealthy) // no container changes

		_, err = s.manager.Rollback(t.Context(), "shop", "", "ana")
		must(t, err)
		inPhase("shop", swarm.PhaseProgressing)
	})
}
