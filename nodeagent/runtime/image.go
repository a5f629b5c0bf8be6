package runtime

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/content"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/core/snapshots"
	"github.com/containerd/errdefs"
	"github.com/distribution/reference"
	"github.com/moby/locker"
	"github.com/opencontainers/image-spec/identity"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// maxAccountFile bounds what is read of an image's /etc/passwd and
	// /etc/group (CVE-2026-47262).
	maxAccountFile = 1 << 20
	maxConfig      = 4 << 20
)

// imageStore pulls images, and removes those that are no longer used.
type imageStore struct {
	paths
	client *client.Client
	busy   retryafter.Hosts // registries that ask for time

	transfers  imageTransfers
	inspecting locker.Locker // by image name; taken before mu

	mu     *sync.Mutex // the Runtime's, which drops images that are gone
	images map[string]*image
	pulls  map[string]*pull

	collector atomic.Pointer[ImageCollector]
	gc        sync.Mutex           // held while an image is removed; taken before mu
	reserved  map[string]time.Time // images that were requested for a container that does not exist yet; guarded by gc
}

func newImageStore(at paths, c *client.Client, mu *sync.Mutex) *imageStore {
	return &imageStore{
		paths: at, client: c, mu: mu,
		images: make(map[string]*image), pulls: make(map[string]*pull), reserved: make(map[string]time.Time),
	}
}

// image is what creating a container needs to know of one.
type image struct {
	name     string // containerd's record
	config   ocispec.ImageConfig
	top      string // chain id: the snapshot that containers stand on
	accounts accounts
}

// imageName is the name of containerd's record: repository and digest, so that
// a moved tag is another image.
func imageName(name string, manifest swarm.Digest) (string, error) {
	ref, err := reference.ParseNormalizedNamed(name)
	if err != nil {
		return "", contentError("parse image name %q: %w", name, err)
	}
	if manifest == "" {
		return reference.TagNameOnly(ref).String(), nil
	}
	return reference.TrimNamed(ref).String() + "@" + string(manifest), nil
}

// image finds a pulled image. What it found once it remembers: an image never
// changes under its digest.
func (s *imageStore) image(ctx context.Context, name string) (*image, error) {
	s.inspecting.Lock(name)                          // replicas start together, and one inspection serves all
	defer func() { _ = s.inspecting.Unlock(name) }() // fails only for a name that is not locked
	s.mu.Lock()
	known := s.images[name]
	s.mu.Unlock()
	if known != nil {
		return known, nil
	}

	found, err := s.client.GetImage(ctx, name)
	if err != nil {
		return nil, environmentError("find image %s: %w", name, err)
	}
	known, err = s.inspect(ctx, found)
	if err != nil {
		return nil, environmentError("inspect image %s: %w", name, err)
	}
	s.mu.Lock()
	s.images[name] = known
	s.mu.Unlock()
	return known, nil
}

func (s *imageStore) inspect(ctx context.Context, found client.Image) (*image, error) {
	known := &image{name: found.Name()}
	layers, err := found.RootFS(ctx)
	if err != nil {
		return nil, err
	}
	known.top = identity.ChainID(layers).String()

	desc, err := found.Config(ctx)
	if err != nil {
		return nil, err
	}
	if desc.Size > maxConfig {
		return nil, fmt.Errorf("image config is %d bytes, exceeding the limit of %d", desc.Size, maxConfig)
	}
	data, err := content.ReadBlob(ctx, found.ContentStore(), desc)
	if err != nil {
		return nil, err
	}
	var config ocispec.Image
	if err := json.Unmarshal(data, &config); err != nil {
		return nil, fmt.Errorf("read image config: %w", err)
	}
	known.config = config.Config

	err = s.viewImage(ctx, known, func(root *os.File) (err error) {
		if known.accounts.passwd, err = readBounded(root, "etc/passwd"); err != nil {
			return err
		}
		known.accounts.group, err = readBounded(root, "etc/group")
		return err
	})
	return known, err
}

// viewImage mounts the image read-only while f runs.
func (s *imageStore) viewImage(ctx context.Context, im *image, f func(root *os.File) error) error {
	ctx = s.namespaced(ctx)
	service := s.client.SnapshotService(snapshotter)
	key := "view-" + chance()
	keep := snapshots.WithLabels(map[string]string{"containerd.io/gc.root": "view"}) // a lease would cost two more transactions
	mounts, err := service.View(ctx, key, im.top, keep)
	if err != nil {
		return fmt.Errorf("mount image: %w", err)
	}
	defer func() { _ = service.Remove(context.WithoutCancel(ctx), key) }() // the next Open removes what is left

	return mount.WithReadonlyTempMount(ctx, mounts, func(path string) error {
		root, err := os.Open(path)
		if err != nil {
			return err
		}
		defer root.Close()
		return f(root)
	})
}

// openIn opens path as a process whose root is root would find it: no link
// leads out (openat2(2)).
func openIn(root *os.File, path string, flags int) (*os.File, error) {
	fd, err := unix.Openat2(int(root.Fd()), path, &unix.OpenHow{
		Flags:   uint64(flags) | unix.O_CLOEXEC,
		Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return nil, &os.PathError{Op: "open", Path: path, Err: err}
	}
	return os.NewFile(uintptr(fd), path), nil
}

// readBounded reads a regular file of an image; one that is not there is
// empty.
func readBounded(root *os.File, path string) ([]byte, error) {
	f, err := openIn(root, path, unix.O_RDONLY|unix.O_NONBLOCK)
	if errors.Is(err, os.ErrNotExist) || errors.Is(err, unix.ENOTDIR) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil || !info.Mode().IsRegular() {
		return nil, err
	}
	data, err := io.ReadAll(io.LimitReader(f, maxAccountFile+1))
	if err == nil && len(data) > maxAccountFile {
		return nil, contentError("/%s in the image exceeds %d bytes", path, maxAccountFile)
	}
	return data, err
}

// present reports whether the image is there and unpacked.
func (s *imageStore) present(ctx context.Context, name string) (bool, error) {
	found, err := s.client.GetImage(ctx, name)
	if errdefs.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, environmentError("find image %s: %w", name, err)
	}
	unpacked, err := found.IsUnpacked(ctx, snapshotter)
	if err != nil {
		return false, nil // its content is gone in part: pull it again
	}
	return unpacked, nil
}
