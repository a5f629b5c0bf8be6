package placement

import (
	"fmt"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// unsupportedImageUpdates reports services with x-gitswarm.update while a node runs an older build.
// As the leader, such a node would roll out an update without the backup.
func unsupportedImageUpdates(view *store.View, stackView reconciler.View) (found []string) {
	for _, service := range stackView.Accepted.Services {
		if service.ImageUpdate.Track == "" {
			continue
		}
		if older := nodesBelow(view, swarm.BuildLevel); older != "" {
			found = append(found, fmt.Sprintf("update the image of %s/%s: %s", stackView.Record.Name, service.Name, older))
		}
	}
	return found
}
