package clusterimages

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// How long an image is kept while no retained revision needs it.
const (
	builtRetention  = 6 * time.Hour
	pushedRetention = 7 * 24 * time.Hour
)

// revisionImages caches, for each revision, the cluster images of its services by service name.
type revisionImages map[swarm.Digest]map[string]swarm.Digest

// usage has an entry for every image that must be kept. The value lists the services that use it now.
type usage map[swarm.Digest][]swarm.ServiceID

// usageOf fails if any revision cannot be read, because that one may need any image.
func (c *Controller) usageOf(ctx context.Context, view *store.View, cache *revisionImages) (usage, error) {
	used, revisions := make(usage), make(revisionImages)
	for record := range view.EachStack() {
		for _, content := range c.Revisions(*record) {
			images, cached := (*cache)[content]
			if !cached && content != "" {
				stack, err := c.Content(ctx, content)
				if err != nil {
					return nil, fmt.Errorf("stack %s: %w", record.Name, err)
				}
				images = clusterImagesOf(stack)
			}
			revisions[content] = images
			for service, manifest := range images {
				services := used[manifest]
				if content == record.Accepted.Content || content == record.Healthy.Content {
					services = union(services, swarm.NewServiceID(record.Name, service))
				}
				used[manifest] = services
			}
		}
	}
	*cache = revisions
	return used, nil
}

func clusterImagesOf(stack *swarm.Stack) map[string]swarm.Digest {
	images := make(map[string]swarm.Digest)
	for _, service := range stack.Services {
		if swarm.IsClusterImage(service.Task.Image) {
			images[service.Name] = service.Task.Manifest
		}
	}
	return images
}

// retain records who uses each image, and releases the expired ones to the nodes' garbage collection.
func (t *term) retain(ctx context.Context) error {
	view, now := t.Store.View(), t.Store.Now()
	due := view.Index() != t.retained
	for _, image := range view.ClusterImages() {
		due = due || expired(image, now)
	}
	if !due {
		return nil
	}
	used, err := t.usageOf(ctx, view, &t.revisions)
	if err != nil {
		return err
	}
	for _, image := range view.ClusterImages() {
		if err := t.update(ctx, image.Manifest, func(image *swarm.ClusterImage) { used.apply(image, now) }); err != nil {
			return err
		}
	}
	t.retained = view.Index()
	return nil
}

func (u usage) apply(image *swarm.ClusterImage, now time.Time) {
	var needed bool
	switch image.Services, needed = u[image.Manifest]; {
	case needed:
		image.Unused = time.Time{}
	case image.Unused.IsZero():
		image.Unused = now
	case expired(*image, now):
		image.Manifest = ""
	}
}

func expired(image swarm.ClusterImage, now time.Time) bool {
	retention := builtRetention
	if image.Pushed {
		retention = pushedRetention
	}
	return !image.Unused.IsZero() && min(now.Sub(image.Unused), now.Sub(image.Added)) > retention
}

// Untag removes a tag of a pushed image, and releases the image with its last tag. It fails with
// ErrInUse if a retained revision needs the image.
func (c *Controller) Untag(ctx context.Context, tag string) error {
	view := c.Store.View()
	image, found := view.PushedImage(tag)
	if !found {
		return fmt.Errorf("remove image %s: %w", tag, store.ErrNotFound)
	}
	used, err := c.usageOf(ctx, view, new(revisionImages))
	if _, needed := used[image.Manifest]; needed {
		err = ErrInUse
	}
	if err != nil {
		return fmt.Errorf("remove image %s: %w", tag, err)
	}
	return c.update(ctx, image.Manifest, func(image *swarm.ClusterImage) {
		image.Tags = slices.DeleteFunc(slices.Clone(image.Tags), func(other string) bool { return other == tag })
		if len(image.Tags) == 0 {
			image.Manifest = ""
		}
	})
}
