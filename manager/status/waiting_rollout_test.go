package status

import (
	"fmt"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestPendingCommitDoesNotHideAWaitingRollout(t *testing.T) {
	for kind, stack := range map[swarm.ProblemKind]Stack{swarm.ProblemHeld: {Sync: Waiting}, swarm.ProblemBuilding: {Sync: Building}} {
		record := swarm.StackRecord{
			Name: "shop", Problem: &swarm.Problem{Kind: kind},
			Rollout: swarm.Rollout{Phase: swarm.PhaseWaiting, Why: "no node fits"},
		}
		if got := (Snapshot{}).problemsOf(record, stack); len(got) != 2 || strings.Count(fmt.Sprint(got), "no node fits") != 1 {
			t.Errorf("%s: got %+v, want one problem for the commit and one for the rollout", kind, got)
		}
	}
}
