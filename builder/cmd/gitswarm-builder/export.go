package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"github.com/containerd/containerd/v2/core/images"
	continuity "github.com/containerd/continuity/fs"
	"github.com/moby/buildkit/exporter"
	"github.com/moby/buildkit/exporter/containerimage"
	"github.com/moby/buildkit/exporter/util/epoch"
	"github.com/moby/buildkit/frontend"
	"github.com/moby/buildkit/solver/llbsolver/compat"
	"github.com/moby/buildkit/util/compression"
	"github.com/moby/buildkit/util/leaseutil"
	"github.com/moby/buildkit/worker"
	"github.com/opencontainers/image-spec/specs-go"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

// export runs the steps that the frontend's result needs, and writes the image to OutputDir.
func (b *build) export(ctx context.Context, built *frontend.Result, sessionID string) (*buildproto.Result, error) {
	source := &exporter.Source{Metadata: built.Metadata}
	if built.Ref != nil {
		defer built.Ref.Release(context.WithoutCancel(ctx)) //nolint:errcheck // only delays pruning
		result, err := built.Ref.Result(ctx)
		if err != nil {
			return nil, dockerfileError{err}
		}
		source.Ref = result.Sys().(*worker.WorkerRef).ImmutableRef
	}
	ctx, release, err := leaseutil.WithLease(ctx, b.cache.LeaseManager(), leaseutil.MakeTemporary)
	if err != nil {
		return nil, err
	}
	defer release(context.WithoutCancel(ctx)) //nolint:errcheck // the next build deletes temporary leases

	writer, err := containerimage.NewImageWriter(containerimage.WriterOpt{
		Snapshotter: b.cache.Snapshotter, ContentStore: b.cache.ContentStore(),
		Applier: b.cache.Applier, Differ: b.cache.Differ,
	})
	if err != nil {
		return nil, err
	}
	root, _, err := writer.Commit(ctx, source, sessionID, nil, b.imageOptions(), compat.CompatibilityVersionCurrent, "oci")
	if err != nil {
		return nil, fmt.Errorf("export the image: %w", err)
	}
	size, err := b.writeLayout(ctx, *root)
	if err != nil {
		return nil, fmt.Errorf("export the image: %w", err)
	}
	return &buildproto.Result{
		Digest: root.Digest.String(), MediaType: root.MediaType, Size: size, Platform: b.Platform,
		Paths: b.paths, Ignore: b.dockerfile.ignore,
	}, nil
}

func (b *build) imageOptions() *containerimage.ImageCommitOpts {
	options := &containerimage.ImageCommitOpts{OCITypes: new(true), RewriteTimestamp: b.Args["SOURCE_DATE_EPOCH"] != ""}
	options.RefCfg.Compression = compression.New(compression.Zstd).SetLevel(1)
	if !options.RewriteTimestamp {
		// The same layers must give the same digest, or an unchanged image would be rolled out again.
		options.Epoch = &epoch.Epoch{Value: new(time.Unix(0, 0).UTC())}
	}
	return options
}

// writeLayout writes an OCI image layout without the base layers, and returns the whole image's size.
func (b *build) writeLayout(ctx context.Context, root ocispec.Descriptor) (size int64, err error) {
	children, err := images.Children(ctx, b.cache.ContentStore(), root)
	if err != nil {
		return 0, err
	}
	for _, blob := range children {
		size += blob.Size
	}
	from := blobDir(filepath.Join(b.state.cacheDir, contentDir, ocispec.ImageBlobsDir))
	to := blobDir(filepath.Join(b.OutputDir, ocispec.ImageBlobsDir))
	for _, blob := range append(children, root) {
		if _, isBase := b.images.layers.Load(blob.Digest); isBase {
			continue
		}
		if err := linkOrCopy(from.path(blob.Digest), to.path(blob.Digest)); err != nil {
			return 0, err
		}
	}
	index, err := json.Marshal(ocispec.Index{
		Versioned: specs.Versioned{SchemaVersion: 2}, MediaType: ocispec.MediaTypeImageIndex,
		Manifests: []ocispec.Descriptor{{MediaType: root.MediaType, Digest: root.Digest, Size: root.Size}},
	})
	return size, errors.Join(err,
		os.WriteFile(filepath.Join(b.OutputDir, ocispec.ImageIndexFile), index, 0o600),
		os.WriteFile(filepath.Join(b.OutputDir, ocispec.ImageLayoutFile), []byte(`{"imageLayoutVersion":"1.0.0"}`), 0o600),
	)
}

func linkOrCopy(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if err := os.Link(from, to); err == nil || errors.Is(err, fs.ErrExist) {
		return nil
	}
	return continuity.CopyFile(to, from)
}
