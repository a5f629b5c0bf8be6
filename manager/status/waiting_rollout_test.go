package status

import (
	"fmt"
	"strings"
	"testing"
	"time"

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

func TestNewStackThatWaitsIsNotReportedAsAnOutage(t *testing.T) {
	at := rendered("aaaa")
	record := swarm.StackRecord{
		Head: at, Accepted: at,
		Rollout: swarm.Rollout{ID: 1, To: at, Phase: swarm.PhaseWaiting, Why: "other stacks are rolling out"},
	}
	problems := func() []Problem {
		snap := oneStackOf(record)
		snap.Now = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
		return New(snap).Problems
	}
	if got := problems(); len(got) != 1 || got[0].Code != codeCommitWaiting {
		t.Errorf("new stack: got %+v, want only the wait", got)
	}
	record.Healthy = rendered("bbbb")
	if got := problems(); len(got) != 2 || got[0].Code != codeStackDown {
		t.Errorf("stack that has served before: got %+v, want the outage and the wait", got)
	}
}
