package api

import (
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRollbackWarnsOnlyOfCommitsThatDeployByThemselves(t *testing.T) {
	for kind, want := range map[swarm.ProblemKind]int{
		swarm.ProblemBuilding: 1, swarm.ProblemHeld: 1, swarm.ProblemBuildFailed: 0, swarm.ProblemQuarantine: 0,
	} {
		if got := rollbackWarnings(swarm.StackRecord{Problem: &swarm.Problem{Kind: kind}}); len(got) != want {
			t.Errorf("%s: got %q, want %d warnings", kind, got, want)
		}
	}
}
