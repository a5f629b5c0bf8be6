package imageupdate

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// outdatedMaxAge is how long Outdated reuses a registry's response.
const outdatedMaxAge = 15 * time.Minute

// Outdated compares the running images of a stack, or of all stacks if name is empty, with their
// registries. With refresh, it ignores cached responses and has updates proposed right away.
func (c *Controller) Outdated(ctx context.Context, name swarm.StackName, refresh bool) ([]control.OutdatedImage, error) {
	images, err := c.runningImages(ctx, name)
	if err != nil {
		return nil, err
	}
	since := time.Now()
	if !refresh {
		since = since.Add(-outdatedMaxAge)
	}
	byRegistry := make(map[string][]*control.OutdatedImage)
	for i := range images {
		host := swarm.RegistryOf(images[i].Image)
		byRegistry[host] = append(byRegistry[host], &images[i])
	}
	var group sync.WaitGroup
	for _, images := range byRegistry {
		group.Go(func() {
			for _, image := range images {
				if err := c.compare(ctx, image, since); err != nil {
					image.Error = err.Error()
				}
			}
		})
	}
	group.Wait()
	if refresh {
		c.wake.Notify()
	}
	return images, ctx.Err()
}

func (c *Controller) runningImages(ctx context.Context, name swarm.StackName) ([]control.OutdatedImage, error) {
	view, images := c.Store.View(), []control.OutdatedImage{}
	for _, record := range view.Stacks() {
		content := cmp.Or(record.Healthy.Content, record.Accepted.Content)
		if name != "" && record.Name != name || record.Preview != nil || record.Removing || content == "" {
			continue
		}
		stack, err := c.Contents(ctx, content)
		if err != nil {
			return nil, fmt.Errorf("read stack %s: %w", record.Name, err)
		}
		source, _ := view.Source(record.Source)
		for _, service := range stack.Services {
			if versions.FromRegistry(service) {
				images = append(images, control.OutdatedImage{
					Service: swarm.NewServiceID(record.Name, service.Name), Image: service.Task.Image, Digest: service.Image.Manifest,
					Track: service.ImageUpdate.Track, Updates: c.updatesOf(record, source, service),
				})
			}
		}
	}
	return images, nil
}

// updatesOf returns a service's pending versions or, if there are none, the rejected ones that it
// has not passed.
func (c *Controller) updatesOf(record swarm.StackRecord, source swarm.Source, service swarm.Service) []status.ImageUpdate {
	updates := status.ImageUpdates(record, source, service, c.Store.Now())
	if len(updates) > 0 {
		return updates
	}
	for _, state := range record.Updates.Services {
		for _, r := range state.Rejected {
			if state.Service == service.Name && versions.Ahead(r, service.Task.Image, service.Image.Manifest) {
				updates = append(updates, status.RejectedUpdate(r))
			}
		}
	}
	return updates
}

func (c *Controller) compare(ctx context.Context, image *control.OutdatedImage, since time.Time) error {
	ref := versions.ParseReference(image.Image)
	if ref.Tag == "" {
		return nil
	}
	digest, err := c.lookups.digest(ctx, ref.With(ref.Tag, ""), since)
	if digest != image.Digest {
		image.MovedTo = digest
	}
	if tag, versioned := versions.ParseTag(ref.Tag); versioned {
		releases, listErr := c.lookups.releases(ctx, ref.Name, since)
		image.Patch = tag.Newest(releases, swarm.TrackPatch)
		image.Minor = tag.Newest(releases, swarm.TrackMinor)
		image.Major = tag.Newest(releases, swarm.TrackMajor)
		err = cmp.Or(err, listErr)
	}
	return err
}
