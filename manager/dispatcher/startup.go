package dispatcher

import (
	"cmp"
	"slices"

	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// awaitedServices returns the services whose health another service waits for.
func awaitedServices(stack *swarm.Stack) map[string]bool {
	awaited := make(map[string]bool)
	for _, service := range stack.Services {
		for _, dependency := range service.DependsOn {
			if dependency.Condition == swarm.ServiceHealthy {
				awaited[dependency.Service] = true
			}
		}
	}
	return awaited
}

// startupOf returns the Startup of a service's replicas, without their generation.
//
// A first start is followed in the directories that the image declares with VOLUME. Any other mount
// counts only if the service is awaited, which suggests a database rather than an application with uploads.
func startupOf(service *swarm.Service, awaited bool) swarm.Startup {
	startup := swarm.Startup{Awaited: awaited, Protected: service.Standby != nil || service.Backup != nil && !service.Backup.Dumps()}
	for _, dir := range service.Image.Volumes {
		if !swarm.IsScratch(dir) {
			startup.DataDirs = append(startup.DataDirs, dir)
		}
	}
	written := service.DataPaths()
	for _, mount := range service.Task.Mounts {
		share := mount.Kind == swarm.MountFilesystem && !mount.ReadOnly
		if share || !mount.WorkTree && mount.Implicit == 0 && mount.WrittenData("") != "" {
			written = append(written, mount.Target)
		}
	}
	if awaited && len(startup.DataDirs) == 0 {
		startup.DataDirs = written
	}
	if len(service.Task.ImplicitVolumes()) > 0 || len(written) > 0 {
		startup.Deadline = cmp.Or(service.Deadline, reconciler.DefaultDeadline)
	}
	return startup
}

// hasOptionalPorts returns Startup.OptionalPorts. A sidecar starts after the service whose network it shares, so
// waiting for a port that it serves would never end.
func hasOptionalPorts(stack *swarm.Stack, service *swarm.Service) bool {
	if len(service.Ports) == 0 && len(service.Task.HostPorts) == 0 && len(service.Routes) == 0 {
		return false
	}
	optedOut := service.RollbackOnErrors != nil && !*service.RollbackOnErrors
	return optedOut || slices.ContainsFunc(stack.Services, func(other swarm.Service) bool { return other.Task.NetworkOf == service.Name })
}

// withoutStartups returns part with all Startup fields cleared.
func withoutStartups(part swarm.Assignment) swarm.Assignment {
	part.Tasks = slices.Clone(part.Tasks) // shared with other sessions
	for i := range part.Tasks {
		part.Tasks[i].Startup = swarm.Startup{}
	}
	return part
}
