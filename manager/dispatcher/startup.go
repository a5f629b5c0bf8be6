package dispatcher

import (
	"cmp"
	"slices"
	"time"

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

// completeStartup adds to what is known from a task's record what follows from its revision and the healthy one.
func completeStartup(task *swarm.AssignedTask, service, healthy serviceSummary) swarm.Startup {
	startup := service.startup
	startup.Generation, startup.DataChange = task.Startup.Generation, task.Startup.DataChange
	if task.Spec == healthy.spec || task.Spec != service.spec { // its ports are those of the endpoint
		startup.Ports, startup.RoutePorts = nil, nil
	}
	if service.exposed != "" { // Compose ignores the key, so it may be wrong: only an earlier version shows that it is not
		startup.RoutePorts, startup.AwaitsPorts = service.exposed.Ports(), service.exposed == healthy.exposed
	}
	// A container is also checked for the ports that only the next revision uses.
	isNew := func(port uint16) bool { return !slices.Contains(healthy.ports, port) }
	if closed := task.Startup.ClosedBefore; closed != "" {
		startup.ClosedBefore = swarm.NewPortSet(slices.DeleteFunc(closed.Ports(), isNew))
	}
	return startup
}

// closedBefore returns, by service, the closed ports of the task that became healthy last.
func closedBefore(tasks []swarm.Task) map[swarm.ServiceID]swarm.PortSet {
	if !slices.ContainsFunc(tasks, func(t swarm.Task) bool { return !t.Status.Closed.None() }) {
		return nil
	}
	closed, newest := make(map[swarm.ServiceID]swarm.PortSet), make(map[swarm.ServiceID]time.Time)
	for i := range tasks {
		if t := &tasks[i]; t.Status.Healthy.After(newest[t.Service]) {
			ports := slices.Concat(t.Status.Closed.Unused.Ports(), t.Status.Closed.Loopback.Ports())
			closed[t.Service], newest[t.Service] = swarm.NewPortSet(ports), t.Status.Healthy
		}
	}
	return closed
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
