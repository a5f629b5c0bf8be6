package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"sync"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/pkg/labels"
	"github.com/containerd/containerd/v2/plugins/content/local"
	"github.com/containerd/platforms"
	"github.com/moby/buildkit/cache"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/source"
	"github.com/moby/buildkit/source/containerimage"
	"github.com/moby/buildkit/util/flightcontrol"
	"github.com/moby/buildkit/util/imageutil"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

// baseImages are the images that the parent has supplied for this build.
type baseImages struct {
	parent   *parent
	aliases  map[string]string // from a valid reference to the text of an additional context
	requests flightcontrol.CachedGroup[*baseImage]
	byDigest sync.Map // to *baseImage
	layers   sync.Map // a set of digests
}

type baseImage struct {
	digest digest.Digest // of the configuration, which identifies the image for one platform
	config []byte
	layers []ocispec.Descriptor
	blobs  blobDir
}

func newBaseImages(p *parent) *baseImages {
	b := &baseImages{parent: p, aliases: map[string]string{}}
	b.requests.CacheError = true
	return b
}

func (b *baseImages) resolve(ctx context.Context, ref string, platform ocispec.Platform) (*baseImage, error) {
	ref = cmp.Or(b.aliases[ref], ref)
	return b.requests.Do(ctx, ref+" "+platforms.Format(platform), func(ctx context.Context) (*baseImage, error) {
		location, err := b.parent.requestImage(ctx, ref, platforms.Format(platform))
		if err != nil {
			return nil, err
		}
		image, err := readImage(ctx, location, platform)
		if err != nil {
			return nil, fail(buildproto.NoImage, "read image %s for %s: %v", ref, platforms.Format(platform), err)
		}
		b.byDigest.Store(image.digest, image)
		for _, layer := range image.layers {
			b.layers.Store(layer.Digest, true)
		}
		return image, nil
	})
}

func readImage(ctx context.Context, location buildproto.Image, platform ocispec.Platform) (*baseImage, error) {
	blobs := blobDir(location.BlobDir)
	root := ocispec.Descriptor{Digest: digest.Digest(location.Digest)}
	data, err := content.ReadBlob(ctx, blobs, root)
	if err != nil {
		return nil, err
	}
	root.Size = int64(len(data))
	if root.MediaType, err = imageutil.DetectManifestBlobMediaType(data); err != nil {
		return nil, err
	}
	matcher := platforms.Only(platform)
	if images.IsManifestType(root.MediaType) {
		matcher = platforms.All // the frontend warns of a mismatch, as in Docker
	}
	manifest, err := images.Manifest(ctx, blobs, root, matcher)
	if err != nil {
		return nil, err
	}
	image := &baseImage{digest: manifest.Config.Digest, layers: manifest.Layers, blobs: blobs}
	if image.config, err = content.ReadBlob(ctx, blobs, manifest.Config); err != nil {
		return nil, err
	}
	var config ocispec.Image
	if err := json.Unmarshal(image.config, &config); err != nil {
		return nil, err
	}
	if len(config.RootFS.DiffIDs) != len(image.layers) {
		return nil, errors.New("its manifest and its configuration list different layers")
	}
	for i, id := range config.RootFS.DiffIDs {
		image.layers[i].Annotations = map[string]string{labels.LabelUncompressed: id.String()}
	}
	return image, nil
}

// blobDir is a directory of blobs named ALGORITHM/HEX.
type blobDir string

func (d blobDir) path(id digest.Digest) string {
	return filepath.Join(string(d), id.Algorithm().String(), id.Encoded())
}

func (d blobDir) ReaderAt(_ context.Context, blob ocispec.Descriptor) (content.ReaderAt, error) {
	if err := blob.Digest.Validate(); err != nil {
		return nil, err
	}
	return local.OpenReader(d.path(blob.Digest))
}

// imageSource replaces BuildKit's registry source.
type imageSource struct {
	*containerimage.Source
	images *baseImages
}

func (s imageSource) Resolve(
	_ context.Context, id source.Identifier, _ *session.Manager, _ solver.Vertex,
) (source.SourceInstance, error) {
	found, ok := s.images.byDigest.Load(id.(*containerimage.ImageIdentifier).Reference.Digest())
	if !ok {
		return nil, fmt.Errorf("image %s was not resolved", id)
	}
	image := found.(*baseImage)
	handlers := cache.DescHandlers{}
	for _, layer := range image.layers {
		handlers[layer.Digest] = &cache.DescHandler{Provider: func(session.Group) content.Provider { return image.blobs }}
	}
	return imageLayers{image, handlers, s.CacheAccessor}, nil
}

// imageLayers is a base image in the cache. Layers are unpacked only when a step needs their files.
type imageLayers struct {
	*baseImage
	handlers cache.DescHandlers
	cache    cache.Accessor
}

func (l imageLayers) CacheKey(context.Context, solver.JobContext, int) (string, string, solver.CacheOpts, bool, error) {
	key, opts := "layers", solver.CacheOpts{}
	for _, layer := range l.layers {
		key += " " + layer.Digest.String()
		opts[cache.DescHandlerKey(layer.Digest)] = l.handlers[layer.Digest]
	}
	return digest.FromString(key).String(), l.digest.String(), opts, true, nil
}

func (l imageLayers) Snapshot(ctx context.Context, _ solver.JobContext) (top cache.ImmutableRef, err error) {
	for _, layer := range l.layers {
		below := top
		if top, err = l.cache.GetByBlob(ctx, layer, below, l.handlers); below != nil {
			err = errors.Join(err, below.Release(context.WithoutCancel(ctx)))
		}
		if err != nil {
			return nil, err
		}
	}
	return top, nil
}
