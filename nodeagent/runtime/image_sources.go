package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	"github.com/containerd/platforms"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/pulllimit"
	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/swarm"
)

// imageTransfers is the state of image transfers from and to other nodes.
type imageTransfers struct {
	connect   atomic.Pointer[imagetransfer.Connector]
	traffic   imagetransfer.Traffic
	downloads sync.Map // *imagetransfer.Download → swarm.Digest of the manifest
}

// SetImagePeers makes pulls try other nodes before the registry.
func (s *imageStore) SetImagePeers(connect imagetransfer.Connector) {
	s.transfers.connect.Store(&connect)
}

// ImageTraffic returns the number of bytes that pulls have received.
func (s *imageStore) ImageTraffic() (peers, registries uint64) {
	return s.transfers.traffic.Peers.Load(), s.transfers.traffic.Registries.Load()
}

func (t *imageTransfers) connectPeer(ctx context.Context, request imagetransfer.Request) (*imagetransfer.Peer, error) {
	if connect := t.connect.Load(); connect != nil && request.Manifest != "" {
		return (*connect)(ctx, request)
	}
	return nil, imagetransfer.ErrNoPeer
}

// FetchImage stores the blobs of an image without unpacking them, and protects the image from
// garbage collection for 10 minutes. A cluster image is fetched for all of its platforms, any other
// for this node's. If access is nil, the registry is not used.
func (s *imageStore) FetchImage(ctx context.Context, access func(context.Context) swarm.RegistryAccess, image string, manifest swarm.Digest) error {
	name, err := imageName(image, manifest)
	if err != nil {
		return err
	}
	s.reserve(name)
	return s.retryIfDiskFull(ctx, func() error { return s.fetchBlobs(ctx, access, name, s.freeSpaceHandler) })
}

// CacheImage copies an image from other nodes, unless that would cause disk pressure. The copy is
// not protected from garbage collection.
func (s *imageStore) CacheImage(ctx context.Context, image string, manifest swarm.Digest) error {
	name, err := imageName(image, manifest)
	if err != nil {
		return err
	}
	return s.fetchBlobs(ctx, nil, name, func(next images.Handler) images.Handler {
		return s.refuseUnderPressure(next, func() bool { return true })
	})
}

func (s *imageStore) fetchBlobs(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string,
	checkSpace func(images.Handler) images.Handler,
) error {
	ctx = s.namespaced(ctx)
	wrap := checkSpace
	if !swarm.IsClusterImage(name) {
		wrap = func(next images.Handler) images.Handler { // selects the manifest that a pull would
			return checkSpace(images.LimitManifests(images.FilterPlatforms(next.Handle, platforms.Default()), platforms.Default(), 1))
		}
	}
	err := s.withSources(ctx, access, name, func(resolver remotes.Resolver) error {
		_, err := s.client.Fetch(ctx, name, client.WithResolver(resolver), client.WithImageHandlerWrapper(wrap),
			client.WithPullLabel(usedLabel, time.Now().UTC().Format(time.RFC3339)))
		return err
	})
	if err != nil {
		return judgePull(name, err)
	}
	return nil
}

// withSources calls pull with a resolver that reads from this node, then from peers, and then from
// the registry. It retries without peers that may have sent corrupt data. It uses the managers as a
// relay only if there is no registry or the registry has failed.
func (s *imageStore) withSources(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string,
	pull func(remotes.Resolver) error,
) error {
	_, manifest, _ := strings.Cut(name, "@")
	request := imagetransfer.Request{Manifest: swarm.Digest(manifest), Registry: access != nil && !swarm.IsClusterImage(name)}
	var registryErr error
	for {
		sources := &imageSources{store: s, name: name, manifest: request.Manifest}
		if request.Registry {
			sources.registry = sync.OnceValues(func() (remotes.Resolver, error) { return s.resolver(access(ctx), name) })
		}
		sources.download = imagetransfer.NewDownload(s.transfers.connectPeer, request, &s.transfers.traffic)
		s.transfers.downloads.Store(sources.download, request.Manifest)
		err := pull(sources)
		if request.Registry && rateLimited(err) {
			pulled, _ := access(ctx).Pulled(name)
			err = fmt.Errorf("%s: %w", pulllimit.Advice(swarm.RegistryOf(pulled)), err)
		}
		s.transfers.downloads.Delete(sources.download)
		switch used, blocked := sources.download.Close(); {
		case err == nil || ctx.Err() != nil:
			return err
		case errdefs.IsFailedPrecondition(err) && len(used) > 0: // a digest or size mismatch
			sources.discardPartialBlobs(ctx)
			request.Exclude = append(request.Exclude, used...)
		case blocked:
			registryErr, request.Registry = err, false
		case registryErr != nil:
			return fmt.Errorf("%w; from other nodes: %w", registryErr, err)
		default:
			return err
		}
	}
}

// imageSources is the remotes.Resolver for one attempt to pull an image.
type imageSources struct {
	store    *imageStore
	name     string
	manifest swarm.Digest
	download *imagetransfer.Download
	registry func() (remotes.Resolver, error) // nil if it must not be used
	written  sync.Map                         // containerd's references to the blobs that were opened
}

// Resolve implements remotes.Resolver.
func (s *imageSources) Resolve(ctx context.Context, _ string) (string, ocispec.Descriptor, error) {
	if desc, err := s.store.localManifest(ctx, s.manifest); err == nil {
		return s.name, desc, nil
	}
	blob := s.download.Open(ctx, swarm.ImageBlob{Digest: s.manifest}, nil)
	defer blob.Close()
	desc, err := readManifest(blob, s.manifest)
	if err == nil || !s.download.AtRegistry() {
		return s.name, desc, err
	}
	registry, err := s.registry()
	if err != nil {
		return "", desc, err
	}
	return registry.Resolve(ctx, s.name)
}

// Fetcher implements remotes.Resolver.
func (s *imageSources) Fetcher(context.Context, string) (remotes.Fetcher, error) { return s, nil }

// Pusher implements remotes.Resolver.
func (s *imageSources) Pusher(context.Context, string) (remotes.Pusher, error) {
	return nil, errors.ErrUnsupported
}

// Fetch implements remotes.Fetcher. containerd verifies what it reads.
func (s *imageSources) Fetch(ctx context.Context, desc ocispec.Descriptor) (io.ReadCloser, error) {
	s.written.Store(remotes.MakeRefKey(ctx, desc), true)
	var registry imagetransfer.Opener
	if s.registry != nil {
		registry = func(ctx context.Context, _ swarm.Digest, offset int64) (io.ReadCloser, error) {
			return s.fetchFromRegistry(ctx, desc, offset)
		}
	}
	return s.download.Open(ctx, swarm.ImageBlob{Digest: swarm.Digest(desc.Digest), Size: desc.Size}, registry), nil
}

func (s *imageSources) fetchFromRegistry(ctx context.Context, desc ocispec.Descriptor, offset int64) (io.ReadCloser, error) {
	registry, err := s.registry()
	if err != nil {
		return nil, err
	}
	fetcher, err := registry.Fetcher(ctx, s.name)
	if err != nil {
		return nil, err
	}
	blob, err := fetcher.Fetch(ctx, desc)
	if err != nil {
		return nil, err
	}
	if seeker, ok := blob.(io.Seeker); ok {
		_, err = seeker.Seek(offset, io.SeekStart)
	} else {
		_, err = io.CopyN(io.Discard, blob, offset)
	}
	if err != nil {
		blob.Close()
		return nil, err
	}
	return blob, nil
}

// discardPartialBlobs keeps the next attempt from resuming after corrupt data.
func (s *imageSources) discardPartialBlobs(ctx context.Context) {
	for ref := range s.written.Range {
		_ = s.store.client.ContentStore().Abort(ctx, ref.(string)) // fails for those that are complete
	}
}
