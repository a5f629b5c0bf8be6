package manager

import (
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestAStoppedStackHandsOverAVolumeAndNeverWritesItAgain(t *testing.T) {
	for name, test := range map[string]struct {
		giver string
		fails bool
	}{
		"the writer is removed":        {web("1", ""), false},
		"the writer loses its mount":   {strings.Replace(web("1", ""), "web:", "db:", 1), false},
		"the giver is rolled back":     {web("1", "    restart: 'no'\n"), true},
		"the changed writer goes back": {strings.Replace(web("1", ""), "web:", "db:", 1), true},
	} {
		t.Run(name, func(t *testing.T) {
			s := siteWithData(t)
			must(t, s.manager.SetStopped(t.Context(), "shop", true, "ana"))
			s.until("shop has stopped", func(v *store.View) bool {
				return !slices.ContainsFunc(v.Tasks("shop"), func(t swarm.Task) bool { return t.Status.State.Live() })
			})
			s.push(map[string]string{"shop/compose.yaml": test.giver, "db/compose.yaml": volumeCalled("main", "shop/pg")})
			s.synced()
			if p := s.record("shop").Problem; p != nil {
				s.approve(p.Plan)
			}
			s.runsOnTheData("db/main")

			start := func() { must(t, s.manager.SetStopped(t.Context(), "shop", false, "ana")) }
			if test.fails {
				s.withAgentPaused(func() {
					stack, err := s.manager.content(t.Context(), s.record("shop").Accepted.Content)
					must(t, err)
					s.crashing = stack.Services[0].Spec
				})
				start()
				s.rolloutEnds(2, swarm.PhaseRolledBack)
			} else {
				start()
				s.until("shop runs its newest commit", func(v *store.View) bool { r, _ := v.Stack("shop"); return r.Healthy.Content == r.Head.Content })
			}
			s.runsOnTheData("db/main")
		})
	}
}
