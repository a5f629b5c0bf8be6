package feedback

import (
	"strings"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestHeldCommitIsPendingWithItsReason(t *testing.T) {
	commit := strings.Repeat("a", 40)
	revision := swarm.NewRevision("main", commit)
	problem := &swarm.Problem{Kind: swarm.ProblemHeld, Text: "opens Mon", Hold: swarm.Hold{Opens: time.Unix(1, 0)}}
	got := Outcome(status.Snapshot{
		Sources: []swarm.Source{{ID: "git", Status: swarm.SourceStatus{Head: revision}}},
		Stacks:  []swarm.StackRecord{{Name: "shop", Source: "git", Head: swarm.Rendered{Revision: revision}, Problem: problem}},
	}, commit, false)
	if got.State != forge.Pending || !strings.Contains(got.Text, problem.Text) {
		t.Errorf("commit status: %+v", got)
	}
}
