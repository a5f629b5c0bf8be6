package dispatcher

import (
	"context"
	"sync"

	"github.com/gitswarm/gitswarm/internal/filetree"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxTreeBlobs bounds the digests in a treeCache. A directory of 1 GB has about 5,000.
const maxTreeBlobs = 100_000

// A treeCache remembers which blobs belong to mounted directories. A node requests them one by one.
type treeCache struct {
	mu    sync.Mutex
	blobs map[swarm.Digest]map[swarm.Digest]bool // by root
	size  int
}

// inDirectory reports whether a blob is part of a directory that a task on the node mounts.
func (d *Dispatcher) inDirectory(ctx context.Context, node swarm.NodeID, digest swarm.Digest) (found bool, failed error) {
	for _, task := range d.config.Store.View().TasksOn(node) {
		for _, root := range d.read(ctx, task.Spec).directories {
			blobs, err := d.specs.trees.load(ctx, d.config.Blobs.Get, root)
			if blobs[digest] {
				return true, nil
			}
			if err != nil {
				failed = err
			}
		}
	}
	return false, failed
}

func (c *treeCache) load(ctx context.Context, get filetree.Getter, root swarm.Digest) (map[swarm.Digest]bool, error) {
	c.mu.Lock()
	blobs := c.blobs[root]
	c.mu.Unlock()
	if blobs != nil {
		return blobs, nil
	}
	blobs = map[swarm.Digest]bool{}
	if err := filetree.Mark(ctx, get, root, blobs); err != nil {
		return blobs, err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.size += len(blobs); c.blobs == nil || c.size > maxTreeBlobs {
		c.blobs, c.size = map[swarm.Digest]map[swarm.Digest]bool{}, len(blobs)
	}
	c.blobs[root] = blobs
	return blobs, nil
}
