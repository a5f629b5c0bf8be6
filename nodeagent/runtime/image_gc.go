package runtime

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/swarm"
)

const (
	hostContainerdRoot = "/var/lib/containerd" // default root of the host's containerd

	// A disk is under pressure when its free space or free inodes fall below any of these
	// thresholds. The percentage for space is the kubelet's default for images. The percentage for
	// inodes is twice the kubelet's default.
	minFreePercent      = 15
	minFreeInodePercent = 10
	minFreeBytes        = 2 << 30

	// unpackFactor is multiplied by a layer's compressed size to estimate the disk space that the
	// layer needs. The estimate covers both the compressed and the unpacked copy.
	unpackFactor = 4

	// reservationTTL is how long a pulled image is protected from garbage collection before its
	// first container is created.
	reservationTTL = 10 * time.Minute
)

// ImageCollector removes unused images until the disk has room for the given number of additional
// bytes. It reports whether it removed any image.
type ImageCollector func(ctx context.Context, incoming int64) bool

// SetImageCollector sets the function that a pull calls when its image may not fit on the disk.
func (s *imageStore) SetImageCollector(collect ImageCollector) { s.collector.Store(&collect) }

func (s *imageStore) collect(ctx context.Context, incoming int64) bool {
	collect := s.collector.Load()
	return collect != nil && s.DiskPressure(incoming) && (*collect)(ctx, incoming)
}

// DiskPressure reports whether the disk that holds the images is low on space, or would be after
// the given number of additional bytes were written.
func (s *imageStore) DiskPressure(incoming int64) bool {
	fs, err := s.statDisk()
	return err == nil && underPressure(fs, incoming)
}

func (s *imageStore) statDisk() (fs unix.Statfs_t, err error) {
	dir := s.config.Dir
	if s.config.Socket != "" {
		dir = hostContainerdRoot
	}
	err = unix.Statfs(dir, &fs)
	return fs, err
}

// spaceReserve returns the free bytes below which fs is under pressure. As in df(1), blocks reserved for
// root count as neither used nor free.
func spaceReserve(fs unix.Statfs_t) int64 {
	free, used := int64(fs.Bavail)*fs.Bsize, int64(fs.Blocks-fs.Bfree)*fs.Bsize
	return max(minFreeBytes, (free+used)/100*minFreePercent)
}

// underPressure applies the thresholds to fs.
func underPressure(fs unix.Statfs_t, incoming int64) bool {
	if int64(fs.Bavail)*fs.Bsize-incoming < spaceReserve(fs) {
		return true
	}
	return fs.Ffree < fs.Files/100*minFreeInodePercent // Files is 0 if inodes are unlimited
}

// freeSpaceHandler wraps an image handler so that disk space is freed as soon as a pull knows its
// layer sizes. A pull must not fill the disk, which also holds the Raft log and the volumes.
func (s *imageStore) freeSpaceHandler(next images.Handler) images.Handler {
	return images.HandlerFunc(func(ctx context.Context, parent ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := next.Handle(ctx, parent)
		if incoming := s.spaceNeeded(ctx, children); incoming > 0 {
			s.collect(ctx, incoming)
		}
		return children, err
	})
}

var errDiskPressure = errors.New("the node is low on disk space")

// refuseUnderPressure wraps an image handler so that a download fails before its layers if they would
// cause disk pressure, provided that giveUp agrees.
func (s *imageStore) refuseUnderPressure(next images.Handler, giveUp func() bool) images.Handler {
	return images.HandlerFunc(func(ctx context.Context, parent ocispec.Descriptor) ([]ocispec.Descriptor, error) {
		children, err := next.Handle(ctx, parent)
		if incoming := s.spaceNeeded(ctx, children); incoming > 0 && s.DiskPressure(incoming) && giveUp() {
			return nil, errDiskPressure
		}
		return children, err
	})
}

// spaceNeeded estimates the disk space for the layers that the node does not have yet.
func (s *imageStore) spaceNeeded(ctx context.Context, children []ocispec.Descriptor) (incoming int64) {
	for _, child := range children {
		if !images.IsLayerType(child.MediaType) {
			continue
		}
		if _, err := s.client.ContentStore().Info(ctx, child.Digest); err != nil {
			incoming += min(max(child.Size, 0), 1<<40) * unpackFactor
		}
	}
	return incoming
}

// retryIfDiskFull calls fetch. If the disk fills up, it removes all unused images and retries once.
func (s *imageStore) retryIfDiskFull(ctx context.Context, fetch func() error) error {
	s.ensureReserve()
	err := fetch()
	if isDiskFull(err) && s.collect(ctx, math.MaxInt64) {
		return fetch()
	}
	return err
}

// reserve protects an image from garbage collection until a container references it.
func (s *imageStore) reserve(name string) {
	s.gc.Lock()
	defer s.gc.Unlock()
	now := time.Now()
	maps.DeleteFunc(s.reserved, func(_ string, since time.Time) bool { return now.Sub(since) > reservationTTL })
	s.reserved[name] = now
}

func (s *imageStore) unreserve(name string) {
	s.gc.Lock()
	defer s.gc.Unlock()
	delete(s.reserved, name)
}

// imageRefs describes how the node's containers reference an image.
type imageRefs struct {
	use      swarm.ImageUse // empty if no container needs the image
	services []swarm.ServiceID
	lastExit time.Time
	exited   []string // containers retained only for their logs
}

// imageRefs returns the references to each image, by image name. r.gc must be held.
//
// An exited container keeps its image in use only if it is the latest container of its replica. Its
// writable layer is still needed then: if a volume is added to the service, the volume is populated
// from that layer.
func (r *Runtime) imageRefs(ctx context.Context) (map[string]imageRefs, error) {
	records, err := r.client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	observed, last := make([]Observed, len(records)), make(map[replica]time.Time)
	for i, record := range records {
		o := r.observe(record, nil)
		observed[i] = o
		if key := (replica{o.Service, o.Slot}); o.Started.After(last[key]) {
			last[key] = o.Started
		}
	}

	all := make(map[string]imageRefs)
	for name, since := range r.reserved {
		if time.Since(since) <= reservationTTL {
			all[name] = imageRefs{use: swarm.ImageCurrent}
		}
	}
	for i, o := range observed {
		refs := all[records[i].Image]
		switch {
		case o.Exit == nil || !r.cleanedUp(o.ID):
			refs.use, refs.services = swarm.ImageRunning, append(refs.services, o.Service)
		case o.Started.Equal(last[replica{o.Service, o.Slot}]):
			refs.use, refs.services = cmp.Or(refs.use, swarm.ImageCurrent), append(refs.services, o.Service)
		default:
			refs.exited = append(refs.exited, records[i].ID)
			if o.Exit.At.After(refs.lastExit) {
				refs.lastExit = o.Exit.At
			}
		}
		all[records[i].Image] = refs
	}
	return all, nil
}

// cleanedUp reports whether an exited container's root file system has been unmounted.
func (r *Runtime) cleanedUp(id swarm.TaskID) bool {
	l, err := r.alive(id)
	if err != nil {
		return true
	}
	select {
	case <-l.cleaned:
		return true
	default:
		return false
	}
}

// Images lists the node's images, least recently used first. The Use and Services fields reflect
// only the node's containers. They do not show whether a revision of a stack still needs the image.
func (r *Runtime) Images(ctx context.Context) ([]swarm.NodeImage, error) {
	ctx = r.namespaced(ctx)
	records, err := r.client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	r.gc.Lock()
	refs, err := r.imageRefs(ctx)
	r.gc.Unlock()
	if err != nil {
		return nil, err
	}

	var all []swarm.NodeImage
	for _, record := range records {
		repository, manifest, _ := strings.Cut(record.Name, "@")
		imageRef := refs[record.Name]
		image := swarm.NodeImage{
			Repository: repository, Manifest: swarm.Digest(manifest), Use: cmp.Or(imageRef.use, swarm.ImageUnused),
			Services: slices.Compact(slices.Sorted(slices.Values(imageRef.services))),
		}
		pulled, _ := time.Parse(time.RFC3339, record.Labels[usedLabel]) // zero if the label is missing
		image.LastUsed = slices.MaxFunc([]time.Time{record.CreatedAt, pulled, imageRef.lastExit}, time.Time.Compare)
		// An image with missing content reports no size but can still be removed.
		image.Size, _ = client.NewImage(r.client, record).Usage(ctx, client.WithSnapshotUsage())
		all = append(all, image)
	}
	slices.SortStableFunc(all, func(a, b swarm.NodeImage) int { return a.LastUsed.Compare(b.LastUsed) })
	return all, nil
}

// RemoveImage removes an image returned by Images, unless a container now needs it. Exited
// containers of the image lose their writable layers but keep their logs. The disk space is freed
// before RemoveImage returns.
func (r *Runtime) RemoveImage(ctx context.Context, image swarm.NodeImage) (removed bool, err error) {
	ctx = r.namespaced(ctx)
	name := image.Repository
	if image.Manifest != "" {
		name += "@" + string(image.Manifest)
	}
	r.gc.Lock()
	defer r.gc.Unlock()
	refs, err := r.imageRefs(ctx)
	if err != nil || refs[name].use != "" {
		return false, err
	}
	for _, cid := range refs[name].exited {
		err := r.withReserve(func() error { return r.client.SnapshotService(snapshotter).Remove(ctx, cid) })
		if err != nil && !errdefs.IsNotFound(err) {
			return false, fmt.Errorf("remove image %s: remove the layer of container %s: %w", name, cid, err)
		}
	}
	r.mu.Lock()
	delete(r.images, name)
	r.mu.Unlock()
	err = r.withReserve(func() error { return r.client.ImageService().Delete(ctx, name, images.SynchronousDelete()) })
	if err != nil && !errdefs.IsNotFound(err) {
		return false, fmt.Errorf("remove image %s: %w", name, err)
	}
	return err == nil, nil
}
