package api

import (
	"context"
	"fmt"
	"sync"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxCachedStacks is the maximum number of decoded stacks in the cache.
const maxCachedStacks = 1024

// stackCache loads rendered stacks from the blob store and caches them by digest. A digest always
// refers to the same data, so entries are never invalidated.
type stackCache struct {
	blobs    Blobs
	complete func(*swarm.Stack) *swarm.Stack // optional; adds what depends on the cluster's state

	mu      sync.Mutex
	entries map[swarm.Digest]*swarm.Stack
}

func (c *stackCache) load(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	stack, err := c.decode(ctx, digest)
	if err != nil || c.complete == nil {
		return stack, err
	}
	return c.complete(stack), nil
}

func (c *stackCache) decode(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	if digest == "" {
		return nil, fmt.Errorf("read rendered stack: empty content digest")
	}
	c.mu.Lock()
	stack := c.entries[digest]
	c.mu.Unlock()
	if stack != nil {
		return stack, nil
	}

	data, err := c.blobs.Get(ctx, digest)
	if err != nil {
		return nil, fmt.Errorf("read rendered stack: %w", err)
	}
	stack = new(swarm.Stack)
	if err := codec.Decode(data, stack); err != nil {
		return nil, fmt.Errorf("read rendered stack %s: %w", digest, err)
	}
	*stack = stack.WithImplicitVolumes()
	c.add(digest, stack)
	return stack, nil
}

func (c *stackCache) add(digest swarm.Digest, stack *swarm.Stack) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.entries == nil {
		c.entries = map[swarm.Digest]*swarm.Stack{}
	}
	for old := range c.entries {
		if len(c.entries) < maxCachedStacks {
			break
		}
		delete(c.entries, old)
	}
	c.entries[digest] = stack
}
