// Package volumes fills in the volume details that a Compose file leaves unspecified, such as the
// names of anonymous volumes. It does not read files.
package volumes

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// SayStopFirst warns about services that set `order: start-first` but are updated stop-first. This
// happens when the old and new containers would otherwise write to the same files concurrently.
func SayStopFirst(stack swarm.Stack, warn func(service, key, format string, args ...any)) {
	for _, service := range stack.Services {
		mount, exclusive := service.WritesAlone()
		if !exclusive {
			mount, exclusive = service.WritesSlotDirectoryAlone()
		}
		if !exclusive || service.Mode.Job() {
			continue
		}
		key := "deploy.update_config.order"
		switch {
		case service.Update.Order == swarm.StartFirst:
		case service.Rollback.Order == swarm.StartFirst:
			key = "deploy.rollback_config.order"
		default:
			continue
		}
		warn(service.Name, key, "two containers would write to %s at the same time, so the old one stops before the new one starts; "+"set x-gitswarm: {overlap: true} if the application supports concurrent writers, or add :ro if it only reads", describeMount(stack, mount))
	}
}

func describeMount(stack swarm.Stack, mount swarm.Mount) string {
	switch {
	case mount.Kind == swarm.MountBind:
		return "directory " + mount.Source
	case slices.ContainsFunc(stack.Volumes, func(v swarm.Volume) bool { return v.Name == mount.Source && v.External }):
		return "volume " + mount.Source + " (unless it is a network share)"
	}
	return "volume " + mount.Source
}
