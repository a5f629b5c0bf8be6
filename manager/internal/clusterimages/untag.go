package clusterimages

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Untag removes a tag of a pushed image, and releases the image with its last tag. It fails with
// ErrInUse if a retained revision needs the image, because the tag could then be given to another.
func (c *Controller) Untag(ctx context.Context, tag string) error {
	view := c.Store.View()
	image, found := view.PushedImage(tag)
	used, err := c.usageOf(ctx, view, new(revisionImages))
	if err != nil || !found {
		return err
	}
	if _, needed := used[image.Manifest]; needed {
		return fmt.Errorf("remove %s: %w", tag, ErrInUse)
	}
	return c.update(ctx, image.Manifest, func(image *swarm.ClusterImage) {
		image.Tags = slices.DeleteFunc(slices.Clone(image.Tags), func(other string) bool { return other == tag })
		if len(image.Tags) == 0 {
			image.Manifest = ""
		}
	})
}
