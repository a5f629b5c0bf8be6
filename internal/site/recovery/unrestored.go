package recovery

import (
	"fmt"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// Unrestored returns a warning if a service keeps data that no backup has, or "". Such a service
// serves like a restored one, so nothing else reveals the loss.
func Unrestored(stack swarm.StackName, service swarm.Service) string {
	var places []string
	for _, mount := range service.Task.Mounts {
		if dir := mount.WrittenData(stack); mount.Kind == swarm.MountBind && dir != "" {
			places = append(places, "host directory "+dir)
		}
	}
	if len(places) == 0 {
		return ""
	}
	return fmt.Sprintf("service %s does not get back the data in its %s: the recovery does not cover it",
		swarm.NewServiceID(stack, service.Name), strings.Join(places, " and its "))
}
