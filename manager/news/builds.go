package news

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// observeBuilds observes a stack whose newest commit awaits a build. A slow build raises no alert,
// because it has a time limit. One that cannot start, or whose image cannot be copied, has none.
func observeBuilds(r swarm.StackRecord, builds []swarm.Build) observation {
	s := observeCommit(r)
	s.inFlux = r.Suspended != ""
	blocked := slices.IndexFunc(builds, func(b swarm.Build) bool {
		return (b.State == swarm.BuildQueued || b.State == swarm.BuildCopying) && b.Error != "" && slices.Contains(r.Problem.Builds, b.ID)
	})
	switch {
	case r.Problem.Kind == swarm.ProblemBuildFailed:
		s.set(swarm.NewsFailed, "build "+string(r.Head.Revision), r.Problem.Text)
	case blocked >= 0:
		s.set(swarm.NewsWaiting, string(r.Head.Revision), builds[blocked].Error)
		s.notBefore = builds[blocked].Queued.Add(waitAlertDelay)
	default:
		s.inFlux = true
	}
	return s
}
