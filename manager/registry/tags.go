package registry

import (
	"context"
	"fmt"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"

	"github.com/gitswarm/gitswarm/swarm"
)

// Limits on one tag list. A page is requested with 1,000 tags, but some registries send 100.
const (
	maxTagPages = 500
	maxTags     = 200_000
	listTimeout = 3 * time.Minute
)

// Tags lists the tags of an image's repository, and returns the number of pages that it requested.
// It never returns a partial list. It fails like Resolve.
func (c *Client) Tags(ctx context.Context, image string) (tags []string, pages int, err error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	err = c.request(ctx, image, func(puller *remote.Puller, _, at name.Reference) error {
		tags = nil
		lister, err := puller.Lister(ctx, at.Context())
		for ; err == nil && lister.HasNext(); pages++ {
			if pages == maxTagPages || len(tags) > maxTags {
				return fmt.Errorf("the list exceeds %d pages or %d tags: use track: digest", maxTagPages, maxTags)
			}
			var page *remote.Tags
			if page, err = lister.Next(ctx); err == nil {
				tags = append(tags, page.Tags...)
			}
		}
		return err
	})
	if err != nil {
		return nil, max(pages, 1), fmt.Errorf("list tags of %s: %w", image, err)
	}
	return tags, pages, nil
}

// Digest returns the digest that a reference points to now. It uses a HEAD request, which Docker Hub
// does not count as a pull. It fails like Resolve.
func (c *Client) Digest(ctx context.Context, image string) (digest swarm.Digest, err error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	c.Forget(image)
	err = c.request(ctx, image, func(puller *remote.Puller, ref, at name.Reference) error {
		if _, pinned := ref.(name.Digest); pinned { // the manifest may have been deleted
			if _, err := puller.Head(ctx, at); missing(err) {
				return err
			}
		}
		hash, err := c.digest(ctx, ref, at)
		digest = swarm.Digest(hash.String())
		return err
	})
	if err != nil {
		return "", fmt.Errorf("resolve image %q: %w", image, err)
	}
	return digest, nil
}

// request calls send with the client of an image's registry or mirror, and once more if a cached
// token was rejected.
func (c *Client) request(ctx context.Context, image string, send func(puller *remote.Puller, ref, at name.Reference) error) error {
	ref, err := parse(image)
	if err != nil {
		return err
	}
	at, err := c.locate(ctx, ref)
	if err != nil {
		return err
	}
	host := at.Context().RegistryStr()
	for cached := c.connected(host); ; cached = false {
		puller, err := c.puller(ctx, at.Context())
		if err != nil {
			return err
		}
		if err = send(puller, ref, at); err == nil {
			return nil
		}
		if !cached || !rejectsToken(err) {
			return explain(at, err)
		}
		c.disconnect(host)
	}
}
