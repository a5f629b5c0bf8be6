package dispatcher

import (
	"context"
	"fmt"
	"sync"

	"github.com/gitswarm/gitswarm/internal/dbserver"
	"github.com/gitswarm/gitswarm/internal/hostdir"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// revisionCache caches the parts of rendered stacks that nodes need, keyed by content digest.
type revisionCache struct {
	mu       sync.Mutex
	services map[swarm.Digest][]serviceSummary
}

type serviceSummary struct {
	name      string
	spec      swarm.Digest
	manifest  swarm.Digest
	depth     int // see swarm.AssignedTask.Depth
	dependsOn []swarm.Dependency
	startup   swarm.Startup
	ports     []uint16 // see swarm.Service.ClientPorts; with the exposed ones
	exposed   swarm.PortSet
	hostDirs  []swarm.Mount
	needed    []swarm.Mount // see hostdir.Needed
	database  swarm.DatabaseImage
}

// load returns the services of a rendered stack, or none for the empty digest.
func (c *revisionCache) load(ctx context.Context, blobs Blobs, content swarm.Digest) ([]serviceSummary, error) {
	c.mu.Lock()
	services, cached := c.services[content]
	c.mu.Unlock()
	if cached || content == "" {
		return services, nil
	}
	var stack swarm.Stack
	data, err := blobs.Get(ctx, content)
	if err == nil {
		err = codec.Decode(data, &stack)
	}
	if err != nil {
		return nil, fmt.Errorf("read rendered stack %s: %w", content, err)
	}
	stack = stack.WithImplicitVolumes()
	depths, awaited := make(map[string]int), awaitedServices(&stack)
	for _, service := range stack.Services {
		startup := startupOf(&service, awaited[service.Name])
		startup.OptionalPorts, startup.AwaitsPorts = hasOptionalPorts(&stack, &service), service.AwaitsPorts
		startup.Ports, startup.RoutePorts = service.Ports, service.RoutePorts()
		services = append(services, serviceSummary{
			name: service.Name, spec: service.Spec, manifest: service.Task.Manifest, startup: startup,
			depth: depthOf(&stack, service.Name, depths), dependsOn: service.DependsOn, hostDirs: hostdir.Mounts(&service),
			needed:   hostdir.Needed(&stack, &service),
			database: dbserver.ImageOf(&service), exposed: service.Exposed,
			ports: append(service.ClientPorts(), service.Exposed.Ports()...),
		})
	}

	c.mu.Lock()
	defer c.mu.Unlock()
	if c.services == nil || len(c.services) >= factsKept {
		c.services = make(map[swarm.Digest][]serviceSummary)
	}
	c.services[content] = services
	return services, nil
}

// depthOf returns the length of the longest depends_on chain that starts at a service.
func depthOf(stack *swarm.Stack, name string, depths map[string]int) int {
	if depth, visited := depths[name]; visited {
		return depth
	}
	depths[name] = 0
	service, _ := stack.Service(name)
	for _, dependency := range service.DependsOn {
		depths[name] = max(depths[name], depthOf(stack, dependency.Service, depths)+1)
	}
	return depths[name]
}

// withDepths sets the start order (Depth and DependsOn) of a stack's tasks from its accepted
// revision, and their Startup from the revision that they run. If a revision cannot be loaded, the
// tasks still run. However, they stop and start in no particular order when their node reboots.
func (d *Dispatcher) withDepths(ctx context.Context, view *store.View, stack swarm.StackName, parts stackParts) stackParts {
	if len(parts.tasks) == 0 {
		return parts
	}
	record, _ := view.Stack(stack)
	services, err := d.specs.revisions.load(ctx, d.config.Blobs, record.Accepted.Content)
	if err != nil && ctx.Err() == nil {
		d.log.Warn("failed to determine task stop order", "stack", stack, "err", err)
	}
	healthy, _ := d.specs.revisions.load(ctx, d.config.Blobs, record.Healthy.Content) // the accepted revision stands in
	byName, formerByName := summariesByName(services), summariesByName(healthy)
	claims := &claimIndex{view: view}
	for node, tasks := range parts.tasks {
		for i := range tasks {
			task := &tasks[i]
			service, found := byName[task.Service.Name()]
			task.Depth, task.DependsOn = service.depth, service.dependsOn
			former := formerByName[task.Service.Name()]
			if !found || service.spec != task.Spec && former.spec == task.Spec {
				service = former
			}
			if !task.Run && !task.Job {
				task.Startup = completeStartup(task, service, former)
			}
			if !task.ID.IsPreStart() { // a step may have another image
				task.Database = service.database
			}
			task.Startup.Claimed = claims.on(node, service.hostDirs)
			if task.NeedsFiles && len(service.needed) > 0 {
				task.Startup.Required = claims.required(task.ID, service.needed)
				task.NeedsFiles = len(task.Startup.Required) > 0
			}
		}
	}
	return parts
}

func summariesByName(services []serviceSummary) map[string]serviceSummary {
	byName := make(map[string]serviceSummary, len(services))
	for _, service := range services {
		byName[service.name] = service
	}
	return byName
}
