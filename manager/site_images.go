package manager

import (
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/site/recovery"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// rebuildAttempts is how often a rebuild may fail for an outage before a site recovery reports it.
const rebuildAttempts = 3

// recoveryImage tells a site recovery whether a service's image is lost, and whether it is coming back.
func (s *clusterState) recoveryImage(view *store.View, stack *swarm.Stack, service swarm.Service) recovery.Image {
	manifest := service.Task.Manifest
	image := recovery.Image{Lost: swarm.IsClusterImage(service.Task.Image) && !view.ImageAvailable(manifest)}
	if image.Lost && !slices.ContainsFunc(view.Nodes(), swarm.Node.StoresImages) {
		image.Problem, image.Remedy = "no node can store its image", "join or activate one: gitswarm node ls"
		return image
	}
	if !image.Lost || s.images.Restoring(manifest) {
		return image
	}
	owner := imageOwner(stack, service)
	if build, found := view.Build(owner.BuildID); !found {
		image.Problem, image.Remedy = "no backup has its image "+service.Task.Image, "upload it again: gitswarm image push"
	} else if why := rebuildProblem(view, build); why != "" {
		image.Problem = "no backup has its image, and the rebuild fails: " + why
		image.Remedy = "it is retried automatically: gitswarm logs --build " + string(swarm.NewServiceID(stack.Name, owner.Name))
	}
	return image
}

// rebuildProblem returns why a build, or one that it needs, makes no progress, or "".
func rebuildProblem(view *store.View, build swarm.Build) string {
	switch {
	case view.ImageAvailable(build.Image.Manifest):
		return ""
	case build.Error != "" && (build.State == swarm.BuildFailed || build.Attempts == 0 || build.Attempts >= rebuildAttempts):
		return build.Error // without an attempt, it waits for a node
	case build.Attempts >= rebuildAttempts:
		return "its last attempts failed, and another one is running"
	}
	for _, id := range slices.Sorted(maps.Values(build.Needs)) {
		need, _ := view.Build(id)
		if why := rebuildProblem(view, need); why != "" {
			return why
		}
	}
	return ""
}
