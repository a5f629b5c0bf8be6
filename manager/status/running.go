package status

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Running returns the contents whose tasks a stack runs or is about to start. During a rollout, and
// after one that was paused or has failed, these are two.
func Running(r swarm.StackRecord) []swarm.Digest {
	contents := []swarm.Digest{r.Healthy.Content, Target(r).Content}
	if r.Rollout.Phase != swarm.PhaseRolledBack && r.Rollout.Phase != swarm.PhaseRollingBack && r.Rollout.To.Key() == r.Accepted.Key() {
		contents = append(contents, r.Rollout.To.Content)
	}
	slices.Sort(contents)
	return slices.DeleteFunc(slices.Compact(contents), func(content swarm.Digest) bool { return content == "" })
}
