package feedback

import (
	"testing"

	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestCommitStatusNamesTheFailingStepButQuotesOutputOnlyWithReasons(t *testing.T) {
	problem := &swarm.Problem{Kind: swarm.ProblemBuilding, Builds: []string{"a"}}
	build := swarm.Build{State: swarm.BuildRunning, File: "Dockerfile", Step: "RUN make"}
	snap := status.Snapshot{
		Stacks: []swarm.StackRecord{{Name: "shop", Head: swarm.Rendered{Revision: "main@sha1:77aa102"}, Problem: problem}},
		Build:  func(string) (swarm.Build, bool) { return build, true },
	}
	check := func(reasons bool, want forge.CommitState) {
		t.Helper()
		if got := Outcome(snap, "77aa102", reasons); got != want {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
	check(true, forge.CommitState{State: forge.Pending, Text: "building images"})
	problem.Kind, build.State, build.Line, build.Error = swarm.ProblemBuildFailed, swarm.BuildFailed, 4, "output"
	check(false, forge.CommitState{State: forge.Failure, Text: "build of shop failed: Dockerfile:4: RUN make"})
	check(true, forge.CommitState{State: forge.Failure, Text: "build of shop failed: Dockerfile:4: RUN make: output"})
}
