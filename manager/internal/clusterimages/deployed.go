package clusterimages

import (
	"context"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// deployedImage is an image that a restored cluster would run, or roll back to.
type deployedImage struct {
	name     string
	manifest swarm.Digest
	service  swarm.Service     // one of those that use it
	services []swarm.ServiceID // a pre_start step counts as its service
	required bool              // not only by a revision that failed or was replaced
}

// deployedImages returns the images of all stacks except previews, by digest. That includes stacks
// that are stopped or suspended. It skips revisions that cannot be read, which the reconciler reports.
func (c *Controller) deployedImages(ctx context.Context, view *store.View) (all []deployedImage) {
	found := make(map[swarm.Digest]deployedImage)
	for record := range view.EachStack() {
		if record.Preview != nil || record.Removing {
			continue
		}
		running := status.Running(*record)
		for _, content := range union(running, record.Accepted.Content, rollbackTarget(*record)) {
			stack, _ := c.Content(ctx, content)
			if stack == nil {
				continue
			}
			for _, service := range stack.Services {
				image := found[service.Task.Manifest]
				image.name, image.manifest, image.service = service.Task.Image, service.Task.Manifest, service
				image.services = union(image.services, swarm.NewServiceID(record.Name, swarm.DeclaredService(service.Name)))
				image.required = image.required || slices.Contains(running, content)
				found[image.manifest] = image
			}
		}
	}
	delete(found, "")
	for _, manifest := range slices.Sorted(maps.Keys(found)) {
		all = append(all, found[manifest])
	}
	return all
}

// rollbackTarget returns the revision that `gitswarm rollback` would deploy on a healthy stack, or "".
func rollbackTarget(record swarm.StackRecord) swarm.Digest {
	for _, ended := range record.History {
		if ended.Phase == swarm.PhaseHealthy && ended.To.Content != record.Healthy.Content {
			return ended.To.Content
		}
	}
	return ""
}

// eachTask visits the tasks of the services that use the image, if their nodes can store images.
func (i deployedImage) eachTask(view *store.View, visit func(*swarm.Task, swarm.Node)) {
	for _, service := range i.services {
		for task := range view.EachTask(service.Stack()) {
			if node, _ := view.Node(task.Node); task.Service == service && node.State == swarm.NodeReady && node.Description.Level >= swarm.BuildLevel {
				visit(task, node)
			}
		}
	}
}

// nodePerArch returns a node of each CPU architecture that can store images.
func nodePerArch(view *store.View) (nodes []swarm.NodeID) {
	seen := make(map[string]bool)
	for _, node := range view.Nodes() {
		if node.StoresImages() && !seen[node.Description.Arch] {
			nodes, seen[node.Description.Arch] = append(nodes, node.ID), true
		}
	}
	return nodes
}
