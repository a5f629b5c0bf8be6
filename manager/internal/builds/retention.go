package builds

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// lostAfter is how long an image must be unavailable before it is rebuilt. In that time its
	// nodes may come back, or a copy may be found on another node.
	lostAfter = 30 * time.Second
	// rebuildBackoff is the delay before the failed rebuild of a lost image is retried.
	rebuildBackoff = 5 * time.Minute
	// keptPerService is the number of records kept in addition to those that revisions refer to.
	keptPerService = 5
)

// sweep notes which deployed images are unavailable, and removes obsolete records.
func (c *Controller) sweep(ctx context.Context, view *store.View) error {
	clear(c.notified)
	c.removePreviewCaches(ctx, view)
	all := view.Builds()
	if len(all) == 0 {
		return nil
	}
	referenced, missing, rebuilt := map[string]bool{}, map[string]time.Time{}, false
	err := c.eachBuiltService(ctx, view, func(service swarm.Service, serving bool) {
		addWithNeeds(view, referenced, service.BuildID)
		switch build, found := view.Build(service.BuildID); {
		case !found || view.ImageAvailable(service.Image.Manifest):
		case Usable(view, build):
			rebuilt = rebuilt || service.Image.Manifest != "" // otherwise the revision is waiting for this build
		case !serving:
		case c.missing[build.ID].IsZero():
			missing[build.ID] = time.Now()
		default:
			missing[build.ID] = c.missing[build.ID]
		}
	})
	if c.missing, c.busy = missing, true; err != nil {
		return err
	}
	if rebuilt {
		err = c.Rebuilt(ctx)
	}
	exists := func(stack swarm.StackName) bool { _, found := view.Stack(stack); return found }
	if drop := obsolete(all, referenced, exists); len(drop) > 0 {
		_, dropErr := c.Store.Propose(ctx, store.Command{UpdateBuilds: &store.UpdateBuilds{Drop: drop}})
		err = errors.Join(err, dropErr)
	}
	return err
}

// eachBuiltService visits the built services of all retained revisions.
func (c *Controller) eachBuiltService(ctx context.Context, view *store.View, visit func(service swarm.Service, serving bool)) (err error) {
	known := c.built
	c.built = map[swarm.Digest][]swarm.Service{}
	for record := range view.EachStack() {
		for _, content := range c.Retained(*record) {
			services, found := known[content]
			if !found {
				stack, readErr := c.Content(ctx, content)
				if err = errors.Join(err, readErr); stack == nil {
					continue
				}
				for _, s := range stack.Services {
					if s.BuildID != "" {
						services = append(services, swarm.Service{BuildID: s.BuildID, Image: s.Image})
					}
				}
			}
			c.built[content] = services
			for _, service := range services {
				visit(service, !record.Removing && slices.Contains(c.Running(*record), content))
			}
		}
	}
	return err
}

// obsolete returns the IDs of the records that can be removed. The builds are sorted newest first.
func obsolete(builds []swarm.Build, referenced map[string]bool, exists func(swarm.StackName) bool) (ids []string) {
	kept := map[swarm.ServiceID]int{}
	for _, build := range builds {
		if referenced[build.ID] || !build.State.Ended() {
			continue
		}
		service := build.Services[0]
		if kept[service]++; kept[service] > keptPerService || !exists(service.Stack()) {
			ids = append(ids, build.ID)
		}
	}
	return ids
}

// rebuildLost queues the builds of deployed images that no node has any more.
func (c *Controller) rebuildLost(ctx context.Context, wanted map[string]bool) (err error) {
	recovery := c.Store.View().SiteRecovery()
	waited := recovery.Active && c.Store.Now().After(recovery.After) // for the nodes that survived
	for _, id := range slices.Sorted(maps.Keys(c.missing)) {
		build, found := c.Store.View().Build(id)
		if !found || !waited && time.Since(c.missing[id]) < lostAfter || c.Images.Restoring(build.Image.Manifest) {
			continue
		}
		if build.State == swarm.BuildFailed && c.Store.Now().Sub(build.Finished) >= rebuildBackoff {
			err = errors.Join(err, c.update(ctx, id, func(b *swarm.Build) { b.State, b.Attempts = swarm.BuildQueued, 0 }))
		}
		err = errors.Join(err, c.enqueue(ctx, build, wanted))
	}
	return err
}
