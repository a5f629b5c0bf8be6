package feedback

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCommitStatusShowsCanaryAndRequestCounts(t *testing.T) {
	commit := strings.Repeat("a", 40)
	to := swarm.Rendered{Revision: swarm.NewRevision("main", commit), Content: "new"}
	counts := swarm.Traffic{New: swarm.RequestCounts{Requests: 52, Failed: 14}, Old: swarm.RequestCounts{Requests: 310}}
	for phase, want := range map[swarm.Phase]string{
		swarm.PhaseProgressing: "canary in progress",
		swarm.PhaseRolledBack:  "rolled-back (web: 14 of 52 requests failed, against 0 of 310)",
	} {
		a := swarm.Analysis{Service: "web", Weight: 10, Since: time.Now(), Traffic: counts, Failed: phase.Ended()}
		snap := status.Snapshot{
			Sources: []swarm.Source{{ID: "src", Status: swarm.SourceStatus{Head: to.Revision}}},
			Stacks: []swarm.StackRecord{{
				Name: "shop", Source: "src", Head: to, Accepted: to,
				Rollout: swarm.Rollout{ID: 2, To: to, Phase: phase, Analyses: []swarm.Analysis{a}},
			}},
		}
		if got := Outcome(snap, commit, false).Text; !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %q, want %q", phase, got, want)
		}
	}
}
