package feedback

import (
	"strings"

	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// buildState returns the status of a commit whose images are being built or have failed to build. A
// pending status omits the step, because forges limit the number of statuses per commit.
func buildState(snap status.Snapshot, commit string, reasons bool) (state forge.CommitState, ok bool) {
	for _, record := range snap.Stacks {
		if !record.AwaitsBuild() || record.Head.Revision.Commit() != commit {
			continue
		}
		if record.Problem.Kind == swarm.ProblemBuilding {
			state, ok = forge.CommitState{State: forge.Pending, Text: "building images"}, true
			continue
		}
		build, _ := snap.BlockingBuild(record)
		text := strings.TrimSuffix("build of "+string(record.Name)+" failed: "+build.FailedStep(), ": ")
		if reasons && build.Error != "" {
			text += ": " + build.Error
		}
		return forge.CommitState{State: forge.Failure, Text: text}, true
	}
	return state, ok
}
