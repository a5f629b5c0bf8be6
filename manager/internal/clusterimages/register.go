package clusterimages

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxDocument  = 4 << 20 // bytes of a manifest or configuration
	maxManifests = 64      // in an index
)

// UploadNode returns the node that should receive the blobs of a new image. It prefers one that has
// an earlier version, so that fewer layers are missing.
func (c *Controller) UploadNode(repository string) (swarm.NodeID, error) {
	nodes := candidates(c.Store.View(), swarm.ClusterImage{Repository: repository}, nil)
	if len(nodes) == 0 || !c.Store.Speaks(swarm.BuildLevel) {
		return "", errors.New("no node can store images: see `gitswarm node ls`, and run `gitswarm cluster upgrade` if some run an older build")
	}
	return nodes[0], nil
}

// MissingBlobs returns the blobs that a node lacks. The node keeps the others for at least an hour.
func (c *Controller) MissingBlobs(ctx context.Context, node swarm.NodeID, blobs []swarm.Digest) ([]swarm.Digest, error) {
	result, err := c.Agents.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.BlobCheck, Digests: blobs})
	return result.Missing, err
}

// WriteBlob sends a blob to a node, which verifies it and keeps it for at least an hour.
func (c *Controller) WriteBlob(ctx context.Context, node swarm.NodeID, blob swarm.ImageBlob, from io.Reader) error {
	return c.Agents.WriteImageBlob(ctx, node, blob, from)
}

// Register records an image whose blobs are all on a node, and returns the complete record. Of the
// argument, it uses Manifest, Repository, Pushed and Tags.
func (c *Controller) Register(ctx context.Context, node swarm.NodeID, image swarm.ClusterImage) (registered swarm.ClusterImage, err error) {
	blobs, variants, err := c.inspect(ctx, node, image)
	if err != nil {
		return registered, fmt.Errorf("register image %s: %w", image.Name(), err)
	}
	facts := variants[0].facts
	if facts.Manifest = image.Manifest; !c.Store.Speaks(swarm.ChangeLevel) {
		facts.Database, facts.Major, facts.DataDir = "", "", ""
	}
	for _, other := range variants[1:] {
		facts.Platforms = union(facts.Platforms, other.facts.Platforms...)
	}
	err = c.update(ctx, image.Manifest, func(r *swarm.ClusterImage) {
		r.Manifest, r.Repository, r.Facts = image.Manifest, cmp.Or(r.Repository, image.Repository), facts
		r.Tags, r.Nodes = union(r.Tags, image.Tags...), union(r.Nodes, node)
		r.Added, r.Size = c.Store.Now(), 0
		for _, blob := range blobs {
			r.Size += blob.Size
		}
		if image.Pushed {
			r.Pushed, r.Blobs = true, blobs
		}
		registered = *r
	})
	return registered, err
}

func union[T cmp.Ordered](set []T, more ...T) []T {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(set, more))))
}

// Join registers an index of images for different platforms, which must be registered already.
func (c *Controller) Join(ctx context.Context, repository string, parts []swarm.Digest) (none swarm.ClusterImage, err error) {
	node, err := c.UploadNode(repository)
	if err != nil {
		return none, err
	}
	index := ocispec.Index{MediaType: ocispec.MediaTypeImageIndex}
	index.SchemaVersion = 2
	for _, manifest := range parts {
		part := swarm.ClusterImage{Repository: repository, Manifest: manifest}
		var variants []variant
		if err = c.copyTo(ctx, node, repository, manifest); err == nil {
			_, variants, err = c.inspect(ctx, node, part)
		}
		if err != nil {
			return none, fmt.Errorf("combine the platforms of %s: %w", repository, err)
		}
		for _, v := range variants {
			index.Manifests = append(index.Manifests, v.descriptor)
		}
	}
	data, err := json.Marshal(index)
	blob := swarm.ImageBlob{Digest: swarm.Digest(digest.FromBytes(data)), Size: int64(len(data))}
	if err == nil {
		err = c.WriteBlob(ctx, node, blob, bytes.NewReader(data))
	}
	if err != nil {
		return none, fmt.Errorf("combine the platforms of %s: %w", repository, err)
	}
	return c.Register(ctx, node, swarm.ClusterImage{Repository: repository, Manifest: blob.Digest})
}

// variant is an image for one platform.
type variant struct {
	descriptor ocispec.Descriptor
	facts      swarm.ImageFacts
}

// inspect imports an image on a node, and returns its blobs and at least one variant.
func (c *Controller) inspect(ctx context.Context, node swarm.NodeID, image swarm.ClusterImage) ([]swarm.ImageBlob, []variant, error) {
	if !swarm.IsClusterImage(image.Repository) {
		return nil, nil, fmt.Errorf("its name must start with %s/", swarm.ClusterRegistry)
	}
	imported, err := c.Agents.ImageCommand(ctx, node, wire.ImageCommand{Action: wire.ImageImport, Name: image.Repository, Manifest: image.Manifest})
	if err != nil {
		return nil, nil, err
	}
	if len(imported.Blobs) == 0 {
		return nil, nil, fmt.Errorf("node %q reported no blobs", node)
	}
	root := ocispec.Descriptor{Digest: digest.Digest(image.Manifest), Size: imported.Blobs[0].Size}
	variants, err := readVariants(root, func(desc ocispec.Descriptor, document any) ([]byte, error) {
		if desc.Size > maxDocument {
			return nil, fmt.Errorf("blob %s exceeds the limit of %d bytes", desc.Digest, maxDocument)
		}
		var data bytes.Buffer
		if err := c.readBlob(ctx, node, image.Manifest, swarm.ImageBlob{Digest: swarm.Digest(desc.Digest), Size: desc.Size}, &data); err != nil {
			return nil, err
		}
		return data.Bytes(), json.Unmarshal(data.Bytes(), document)
	})
	return imported.Blobs, variants, err
}

func readVariants(root ocispec.Descriptor, read func(desc ocispec.Descriptor, document any) ([]byte, error)) (variants []variant, err error) {
	for queue, i := []ocispec.Descriptor{root}, 0; i < len(queue); i++ {
		var manifest struct {
			MediaType string
			Manifests []ocispec.Descriptor
			Config    *ocispec.Descriptor
		}
		if _, err := read(queue[i], &manifest); err != nil {
			return nil, fmt.Errorf("read manifest: %w", err)
		}
		if queue = append(queue, manifest.Manifests...); len(queue) > maxManifests {
			return nil, fmt.Errorf("it has more than %d manifests", maxManifests)
		}
		if manifest.Config == nil {
			continue
		}
		v := variant{descriptor: queue[i]}
		v.descriptor.MediaType, v.descriptor.Platform = cmp.Or(manifest.MediaType, ocispec.MediaTypeImageManifest), new(ocispec.Platform)
		config, err := read(*manifest.Config, v.descriptor.Platform)
		if err == nil {
			v.facts, err = registry.ConfigFacts(config)
		}
		if err != nil {
			return nil, fmt.Errorf("read configuration: %w", err)
		}
		if os := v.descriptor.Platform.OS; os != "" && os != "unknown" { // not an attestation
			variants = append(variants, v)
		}
	}
	if len(variants) == 0 {
		return nil, errors.New("it has no container image for any platform")
	}
	return variants, nil
}

// readBlob copies a blob from a node. The output must be discarded if it fails.
func (c *Controller) readBlob(ctx context.Context, node swarm.NodeID, manifest swarm.Digest, blob swarm.ImageBlob, to io.Writer) error {
	sum := digest.SHA256.Digester()
	if err := c.Agents.ReadImageBlob(ctx, node, manifest, blob, io.MultiWriter(to, sum.Hash())); err != nil {
		return err
	}
	if swarm.Digest(sum.Digest()) != blob.Digest {
		return fmt.Errorf("blob %s on node %q is corrupt", blob.Digest, node)
	}
	return nil
}
