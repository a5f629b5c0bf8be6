package registry

import (
	"bytes"

	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	manifestsKept     = 512
	maxCachedManifest = 64 << 10 // bytes
)

func (c *Client) cacheManifest(found *remote.Descriptor) {
	if len(found.Manifest) <= maxCachedManifest {
		c.manifests.Add(swarm.Digest(found.Digest.String()), found.Manifest)
	}
}

// Manifests returns the index and manifests of an image that Resolve has read recently. It sends no
// request. The caller must not modify them.
func (c *Client) Manifests(image swarm.Digest) map[swarm.Digest][]byte {
	root, ok := c.manifests.Get(image)
	if !ok {
		return nil
	}
	found := map[swarm.Digest][]byte{image: root}
	if index, err := v1.ParseIndexManifest(bytes.NewReader(root)); err == nil {
		for _, entry := range index.Manifests {
			digest := swarm.Digest(entry.Digest.String())
			if manifest, ok := c.manifests.Get(digest); ok {
				found[digest] = manifest
			}
		}
	}
	return found
}
