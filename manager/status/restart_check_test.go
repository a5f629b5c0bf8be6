package status

import (
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestWhatAFailedRolloutWouldNotDoIsRefused(t *testing.T) {
	bad, old := rendered("bbbb"), rendered("aaaa")
	failed := swarm.StackRecord{
		Accepted: bad, Rollout: swarm.Rollout{ID: 1, To: bad, Phase: swarm.PhaseFailed, Why: "web.1 exited 3"},
		Quarantine: []swarm.Quarantined{{Content: bad.Content}},
	}
	paused := failed
	paused.Healthy, paused.Rollout.From, paused.Rollout.Phase = old, old, swarm.PhasePaused
	restart := paused // that failed: another one may do better
	restart.Accepted, restart.Quarantine, restart.Rollout.To = old, nil, old
	again := failed // the environment failed it, which is tried again by itself
	again.Quarantine = nil
	back := paused
	back.Rollout.Phase = swarm.PhaseRolledBack

	for claim, test := range map[string]struct {
		record swarm.StackRecord
		remedy string
	}{
		"a first release that failed": {failed, "gitswarm retry shop"},
		"a paused one":                {paused, "gitswarm rollback shop"},
		"a restart that was paused":   {restart, ""},
		"what the environment failed": {again, ""},
		"what went back":              {back, ""},
	} {
		shot := oneStackOf(test.record)
		why, remedy := RestartRefusal(shot.Stacks[0])
		if (why != "") != (test.remedy != "") || !strings.Contains(remedy, test.remedy) {
			t.Errorf("%s: a restart is refused: %q (%q), want the remedy %q", claim, why, remedy, test.remedy)
		}
		if why, _ := shot.ScaleRefusal(shot.Stacks[0], map[string]int{"web": 0}); why != "" {
			t.Errorf("%s: fewer replicas are refused: %s", claim, why)
		}
		if why, _ := shot.ScaleRefusal(shot.Stacks[0], map[string]int{"web": 3}); (why != "") != (test.remedy != "" || claim == "a restart that was paused") {
			t.Errorf("%s: more replicas are refused: %q", claim, why)
		}
	}
}
