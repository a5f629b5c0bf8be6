package runtime

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/leases"
	"github.com/containerd/errdefs"
	"github.com/opencontainers/go-digest"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxManifest   = 4 << 20 // bytes; the limit that the OCI distribution specification suggests
	maxImageBlobs = 2000
	blobHeadroom  = 256 << 20 // bytes that an upload leaves free for the Raft log and volumes

	// blobLeaseTTL is the minimum time for which a blob is kept before it becomes part of an image.
	blobLeaseTTL = time.Hour
)

// blobLease returns a containerd lease that lasts for at least blobLeaseTTL.
func (s *imageStore) blobLease(ctx context.Context) (leases.Lease, error) {
	const sharedFor = 10 * time.Minute
	lease := leases.Lease{ID: fmt.Sprint("blobs-", time.Now().Truncate(sharedFor).Unix())}
	_, err := s.client.LeasesService().Create(ctx, leases.WithID(lease.ID), leases.WithExpiration(blobLeaseTTL+sharedFor))
	if errdefs.IsAlreadyExists(err) {
		err = nil
	}
	return lease, err
}

// HasBlob reports whether the node has a blob. If so, the blob is kept for at least an hour.
func (s *imageStore) HasBlob(ctx context.Context, blob swarm.Digest) bool {
	ctx = s.namespaced(ctx)
	lease, err := s.blobLease(ctx)
	if err == nil {
		err = s.client.LeasesService().AddResource(ctx, lease, leases.Resource{ID: string(blob), Type: "content"})
	}
	if err == nil {
		_, err = s.client.ContentStore().Info(ctx, digest.Digest(blob))
	}
	return err == nil
}

// OpenBlob returns the content and the size of a blob.
func (s *imageStore) OpenBlob(ctx context.Context, blob swarm.Digest) (io.ReadSeekCloser, int64, error) {
	at, err := s.client.ContentStore().ReaderAt(s.namespaced(ctx), ocispec.Descriptor{Digest: digest.Digest(blob)})
	if err != nil {
		return nil, 0, fmt.Errorf("open blob: %w", err)
	}
	return struct {
		io.ReadSeeker
		io.Closer
	}{io.NewSectionReader(at, 0, at.Size()), at}, at.Size(), nil
}

// WriteBlob verifies and stores a blob, and keeps it for at least an hour. If the node already has
// the blob, the content is not read.
func (s *imageStore) WriteBlob(ctx context.Context, blob swarm.ImageBlob, from io.Reader) error {
	ctx = s.namespaced(ctx)
	expected, err := digest.Parse(string(blob.Digest))
	if err != nil {
		return fmt.Errorf("write blob %.80q: %w", blob.Digest, err)
	}
	s.ensureReserve()
	s.collect(ctx, blob.Size)
	if fs, err := s.statDisk(); err == nil && blob.Size > int64(fs.Bavail)*fs.Bsize-blobHeadroom {
		return fmt.Errorf("write blob %s: %w: free up disk space on the node", blob.Digest, syscall.ENOSPC)
	}
	lease, err := s.blobLease(ctx)
	ref := "import-" + chance()
	if err == nil {
		desc := ocispec.Descriptor{Digest: expected, Size: blob.Size}
		err = content.WriteBlob(leases.WithLease(ctx, lease.ID), s.client.ContentStore(), ref, io.LimitReader(from, blob.Size), desc)
	}
	if err != nil {
		_ = s.client.ContentStore().Abort(context.WithoutCancel(ctx), ref) // otherwise it expires with the lease
		return fmt.Errorf("write blob %s: %w", blob.Digest, err)
	}
	return nil
}

// ImportImage makes an image of blobs that the node has. The image is protected from garbage
// collection for 10 minutes, and unpacked when a task needs it.
func (s *imageStore) ImportImage(ctx context.Context, name string, manifest swarm.Digest) error {
	if _, err := s.ImageBlobs(ctx, manifest); err != nil {
		return fmt.Errorf("import image %s: %w", name, err)
	}
	return s.FetchImage(ctx, nil, name, manifest)
}

// ImageBlobs lists the blobs of an image for all platforms, starting with the manifest. It fails if
// the node lacks any of them.
func (s *imageStore) ImageBlobs(ctx context.Context, manifest swarm.Digest) (blobs []swarm.ImageBlob, err error) {
	ctx = s.namespaced(ctx)
	all, err := s.descriptors(ctx, manifest)
	if err != nil {
		return nil, err
	}
	for _, desc := range all {
		info, err := s.client.ContentStore().Info(ctx, desc.Digest)
		if err != nil {
			return nil, err
		}
		if info.Size != desc.Size {
			return nil, fmt.Errorf("blob %s has %d bytes, but its manifest says %d", desc.Digest, info.Size, desc.Size)
		}
		blobs = append(blobs, swarm.ImageBlob{Digest: swarm.Digest(desc.Digest), Size: desc.Size})
	}
	return blobs, nil
}

// descriptors lists a manifest and what it refers to, as far as the manifests on this node tell.
func (s *imageStore) descriptors(ctx context.Context, manifest swarm.Digest) ([]ocispec.Descriptor, error) {
	root, err := s.localManifest(ctx, manifest)
	if err != nil {
		return nil, err
	}
	all, seen := []ocispec.Descriptor{root}, make(map[digest.Digest]bool)
	for i := 0; i < len(all); i++ {
		if !images.IsIndexType(all[i].MediaType) && !images.IsManifestType(all[i].MediaType) {
			continue
		}
		var children []ocispec.Descriptor
		parent, err := s.localManifest(ctx, swarm.Digest(all[i].Digest))
		if err == nil {
			children, err = images.Children(ctx, s.client.ContentStore(), parent)
		}
		if err != nil && !errdefs.IsNotFound(err) {
			return nil, err
		}
		for _, child := range children {
			if !seen[child.Digest] {
				all, seen[child.Digest] = append(all, child), true
			}
		}
		if len(all) > maxImageBlobs {
			return nil, fmt.Errorf("the image has more than %d blobs", maxImageBlobs)
		}
	}
	return all, nil
}

func (s *imageStore) localManifest(ctx context.Context, manifest swarm.Digest) (ocispec.Descriptor, error) {
	blob, _, err := s.OpenBlob(ctx, manifest)
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	defer blob.Close()
	return readManifest(blob, manifest)
}

// readManifest verifies a manifest or an index, and returns a descriptor that includes its content.
func readManifest(from io.Reader, manifest swarm.Digest) (ocispec.Descriptor, error) {
	data, err := io.ReadAll(io.LimitReader(from, maxManifest))
	if err != nil {
		return ocispec.Descriptor{}, err
	}
	desc := ocispec.Descriptor{Digest: digest.FromBytes(data), Size: int64(len(data)), Data: data}
	if string(desc.Digest) != string(manifest) {
		return desc, fmt.Errorf("manifest %s is corrupt or too large: %w", manifest, errdefs.ErrFailedPrecondition)
	}
	var index ocispec.Index
	switch err := json.Unmarshal(data, &index); {
	case err != nil:
		return desc, fmt.Errorf("invalid manifest %s: %w", manifest, err)
	case index.MediaType != "": // it is optional
		desc.MediaType = index.MediaType
	case index.Manifests != nil:
		desc.MediaType = ocispec.MediaTypeImageIndex
	default:
		desc.MediaType = ocispec.MediaTypeImageManifest
	}
	return desc, nil
}
