package manager

import (
	"bytes"
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// matchRebuilt gives a candidate the content of a quarantined revision if the two differ only because
// a lost image was built again. Few builds are reproducible, so the code that was rolled back would
// otherwise be deployed under a new digest.
func (r *renderer) matchRebuilt(ctx context.Context, c *candidate) {
	retried := c.head.Content == c.record.Accepted.Content
	if retried || c.head.Unbuilt || !slices.ContainsFunc(c.stack.Services, isBuilt) {
		return
	}
	retained := contentsOf(c.record)
	for _, q := range c.record.Quarantine {
		if !slices.Contains(retained, q.Content) {
			continue
		}
		// An unreadable old revision must not block new commits.
		if failed, _ := r.content(ctx, q.Content); failed != nil && equalExceptBuiltDigests(*failed, *c.stack) {
			c.head.Content = q.Content
			return
		}
	}
}

func equalExceptBuiltDigests(a, b swarm.Stack) bool {
	first, errA := codec.Encode(withoutBuiltDigests(a))
	second, errB := codec.Encode(withoutBuiltDigests(b))
	return errA == nil && errB == nil && bytes.Equal(first, second)
}

// withoutBuiltDigests clears the digests of built images and the fields derived from them. The build
// IDs still identify the images' inputs.
func withoutBuiltDigests(stack swarm.Stack) swarm.Stack {
	stack.Services = slices.Clone(stack.Services)
	for i := range stack.Services {
		service := &stack.Services[i]
		service.Spec, service.Task.Follows = "", nil
		if imageOwner(&stack, *service).BuildID != "" {
			service.Image.Manifest, service.Task.Manifest = "", ""
		}
	}
	return stack
}
