package placement

import (
	"fmt"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// unsupportedImages reports built or pushed images while some nodes would look for them in a registry.
func unsupportedImages(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if !swarm.IsClusterImage(service.Task.Image) {
			continue
		}
		if older := nodesBelow(view, swarm.BuildLevel); older != "" {
			found = append(found, fmt.Sprintf("run %s/%s from a built or pushed image: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}
