package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/swarm"
)

// blobPollInterval is how often a blob that a peer waits for is checked for new data.
const blobPollInterval = 20 * time.Millisecond

// HasImage reports whether the node has an image with the given manifest, under any name.
func (s *imageStore) HasImage(ctx context.Context, manifest swarm.Digest) (bool, error) {
	records, err := s.client.ImageService().List(s.namespaced(ctx), "target.digest=="+strconv.Quote(string(manifest)))
	return len(records) > 0, err
}

// Downloading reports whether an image is being downloaded, and whether that is from its registry.
func (s *imageStore) Downloading(manifest swarm.Digest) (active, fromRegistry bool) {
	for download, of := range s.transfers.downloads.Range {
		if of == manifest {
			active, fromRegistry = true, fromRegistry || download.(*imagetransfer.Download).AtRegistry()
		}
	}
	return active, fromRegistry
}

// ServeBlob returns a blob for a peer, starting at offset. It refuses blobs that are not part of the
// image. While the image is being downloaded, it returns the data as it arrives, still unverified.
func (s *imageStore) ServeBlob(ctx context.Context, manifest, blob swarm.Digest, offset int64) (io.ReadCloser, error) {
	r := &growingBlob{ctx: s.namespaced(ctx), store: s, manifest: manifest, blob: blob, offset: offset}
	err := r.await(func() bool {
		all, _ := s.descriptors(r.ctx, manifest) // none until the manifest has arrived
		at := slices.IndexFunc(all, func(desc ocispec.Descriptor) bool { return string(desc.Digest) == string(blob) })
		if at >= 0 {
			r.size = all[at].Size
		}
		return at >= 0
	})
	if err != nil {
		return nil, err
	}
	return r, nil
}

// growingBlob reads a blob that may be incomplete.
type growingBlob struct {
	ctx            context.Context
	store          *imageStore
	manifest, blob swarm.Digest
	offset, size   int64
	source         io.ReadSeekCloser // nil until found
}

// await polls until ready returns true, for as long as the image is being downloaded.
func (r *growingBlob) await(ready func() bool) error {
	for {
		active, _ := r.store.Downloading(r.manifest) // first, so that a download that ends now is not missed
		if ready() {
			return nil
		}
		if !active {
			return fmt.Errorf("blob %.80s is not available", r.blob)
		}
		if err := sleep.For(r.ctx, blobPollInterval); err != nil {
			return err
		}
	}
}

func (r *growingBlob) Read(p []byte) (n int, err error) {
	if r.offset >= r.size {
		return 0, io.EOF
	}
	waitErr := r.await(func() bool {
		if r.source == nil {
			if r.source = r.open(); r.source == nil {
				return false
			}
		}
		if _, err = r.source.Seek(r.offset, io.SeekStart); err == nil {
			n, err = r.source.Read(p)
		}
		if errors.Is(err, io.EOF) {
			err = nil
		}
		return n > 0 || err != nil
	})
	r.offset += int64(n)
	return n, errors.Join(waitErr, err)
}

func (r *growingBlob) Close() error {
	if r.source == nil {
		return nil
	}
	return r.source.Close()
}

// open returns the complete blob, the file that it is being written to, or nil.
//
// containerd has no API to read an incomplete blob. Its content store writes it to ingest/*/data,
// next to a file with the reference, and renames it when it is complete. If that file cannot be
// found, the peer gets the blob once it is complete.
func (r *growingBlob) open() io.ReadSeekCloser {
	if complete, _, err := r.store.OpenBlob(r.ctx, r.blob); err == nil {
		return complete
	}
	root := filepath.Join(r.store.config.Dir, "containerd")
	if r.store.config.Socket != "" {
		root = hostContainerdRoot
	}
	dir := filepath.Join(root, "io.containerd.content.v1.content", "ingest")
	entries, _ := os.ReadDir(dir)
	var newest string // a failed pull leaves its file behind until the next garbage collection
	var modified time.Time
	for _, entry := range entries {
		ref, _ := os.ReadFile(filepath.Join(dir, entry.Name(), "ref"))
		if !strings.HasSuffix(string(ref), string(r.blob)) {
			continue
		}
		path := filepath.Join(dir, entry.Name(), "data")
		if info, err := os.Stat(path); err == nil && info.ModTime().After(modified) {
			newest, modified = path, info.ModTime()
		}
	}
	if file, err := os.Open(newest); err == nil {
		return file
	}
	return nil
}
