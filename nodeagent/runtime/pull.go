package runtime

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/diff"
	"github.com/containerd/containerd/v2/core/images"
	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/errdefs"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/nodeagent/internal/imagetransfer"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	// usedLabel is when an image was last asked for, RFC 3339.
	usedLabel = "gitswarm.used"
	usedEvery = time.Hour // how exact usedLabel is

	progressEvery = 250 * time.Millisecond
)

// pull is one fetch that any number of callers wait for.
type pull struct {
	done    chan struct{}
	err     error // set before done is closed
	cancel  context.CancelFunc
	waiting int  // guarded by imageStore.mu
	needed  bool // a caller other than PrePull has joined it; guarded by imageStore.mu

	mu      sync.Mutex
	percent int
}

// Pull is PullBy for a registry of which only the machine's own credentials
// file, if any, says something.
func (s *imageStore) Pull(ctx context.Context, image string, manifest swarm.Digest, progress func(percent int)) error {
	return s.PullBy(ctx, func(context.Context) swarm.RegistryAccess { return swarm.RegistryAccess{} }, image, manifest, progress)
}

// PullBy makes the image that has the given manifest present and unpacked;
// image is its name in the compose file. If it has to be fetched, access tells
// how its registry is reached. progress may be nil; it gets percentages that
// never go back. Callers that ask for the same image share one transfer, which
// ends when the last of them gives up.
func (s *imageStore) PullBy(ctx context.Context, access func(context.Context) swarm.RegistryAccess, image string, manifest swarm.Digest, progress func(percent int)) error {
	name, err := imageName(image, manifest)
	if err != nil {
		return err
	}
	if present, err := s.UseImage(ctx, image, manifest); present || err != nil {
		return err
	}

	p := s.joinPull(s.namespaced(ctx), access, name, true)
	defer s.leavePull(name, p)
	return p.wait(ctx, progress)
}

// UseImage is PullBy without the transfer. It reports whether the image is present and unpacked.
func (s *imageStore) UseImage(ctx context.Context, image string, manifest swarm.Digest) (present bool, err error) {
	ctx = s.namespaced(ctx)
	name, err := imageName(image, manifest)
	if err != nil {
		return false, err
	}
	s.reserve(name)
	if present, err = s.present(ctx, name); !present {
		return false, err
	}
	return true, s.markUsed(ctx, name)
}

// joinPull starts the transfer, or joins the one that runs.
func (s *imageStore) joinPull(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string, needed bool) *pull {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.pulls[name]
	if p == nil {
		ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		p = &pull{done: make(chan struct{}), cancel: cancel}
		s.pulls[name] = p
		go func() {
			p.err = s.retryIfDiskFull(ctx, func() error { return s.fetch(ctx, access, name, p) })
			close(p.done)
		}()
	}
	p.waiting++
	p.needed = p.needed || needed
	return p
}

func (s *imageStore) leavePull(name string, p *pull) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p.waiting--; p.waiting == 0 {
		p.cancel()
		if s.pulls[name] == p {
			delete(s.pulls, name)
		}
	}
}

func (p *pull) wait(ctx context.Context, progress func(int)) error {
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for last := -1; ; {
		select {
		case <-ctx.Done():
			return fmt.Errorf("pull image: %w", ctx.Err())
		case <-p.done:
			return p.err
		case <-tick.C:
			p.mu.Lock()
			now := p.percent
			p.mu.Unlock()
			if progress != nil && now > last {
				progress(now)
				last = now
			}
		}
	}
}

// fetch transfers and unpacks.
func (s *imageStore) fetch(ctx context.Context, access func(context.Context) swarm.RegistryAccess, name string, p *pull) error {
	err := s.withSources(ctx, access, name, func(resolver remotes.Resolver) error { return s.pullFrom(ctx, resolver, name, p) })
	if err != nil {
		return judgePull(name, err)
	}
	return nil
}

func (s *imageStore) pullFrom(ctx context.Context, resolver remotes.Resolver, name string, p *pull) error {
	ctx, release, err := s.leaseFor(ctx, p)
	if err != nil {
		return err
	}
	defer release()
	layers := &layerSet{}
	counted := make(chan struct{})
	watch, stop := context.WithCancel(ctx)
	go func() {
		defer close(counted)
		s.count(watch, layers, p)
	}()
	_, err = s.client.Pull(ctx, name,
		client.WithResolver(resolver),
		client.WithPullUnpack,
		// containerd syncs its record of a layer but not the layer's files, and never unpacks it again.
		client.WithUnpackOpts([]client.UnpackOpt{client.WithUnpackApplyOpts(diff.WithSyncFs(true))}),
		client.WithImageHandlerWrapper(func(next images.Handler) images.Handler {
			return s.freeSpaceHandler(s.refuseUnderPressure(next, func() bool { return s.abandonUnneeded(name, p) }))
		}),
		client.WithPullSnapshotter(snapshotter),
		client.WithPullLabel(usedLabel, time.Now().UTC().Format(time.RFC3339)),
		client.WithImageHandler(images.HandlerFunc(layers.add)))
	stop()
	<-counted
	return err
}

// layerSet collects the layers of an image while it is pulled.
type layerSet struct {
	mu     sync.Mutex
	layers []ocispec.Descriptor
}

func (l *layerSet) add(_ context.Context, d ocispec.Descriptor) ([]ocispec.Descriptor, error) {
	if images.IsLayerType(d.MediaType) {
		l.mu.Lock()
		l.layers = append(l.layers, d)
		l.mu.Unlock()
	}
	return nil, nil
}

// count keeps p.percent near the share of bytes that have come.
func (s *imageStore) count(ctx context.Context, layers *layerSet, p *pull) {
	tick := time.NewTicker(progressEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		layers.mu.Lock()
		all := layers.layers
		layers.mu.Unlock()

		var have, total int64
		for _, d := range all {
			total += d.Size
			have += min(d.Size, s.fetched(ctx, d))
		}
		if total > 0 {
			p.mu.Lock()
			p.percent = max(p.percent, int(have*100/total))
			p.mu.Unlock()
		}
	}
}

// fetched is how many bytes of a layer are here.
func (s *imageStore) fetched(ctx context.Context, d ocispec.Descriptor) int64 {
	if _, err := s.client.ContentStore().Info(ctx, d.Digest); err == nil {
		return d.Size
	}
	status, err := s.client.ContentStore().Status(ctx, remotes.MakeRefKey(ctx, d))
	if err != nil {
		return 0
	}
	return status.Offset
}

// judgePull finds the cause of a failed pull. Registries and disks are the
// environment; bytes that no container can be made of are content.
func judgePull(name string, err error) error {
	if errors.Is(err, imagetransfer.ErrNoPeer) && swarm.IsClusterImage(name) {
		// Status shortens long messages, so the cause goes first, without containerd's wrappers.
		for errors.Unwrap(err) != nil {
			err = errors.Unwrap(err)
		}
		return &Error{Cause: swarm.CauseEnvironment, Err: fmt.Errorf("%w: %s", err, name)}
	}
	err = fmt.Errorf("pull %s: %w", name, err)
	if errors.Is(err, syscall.ENOSPC) || strings.Contains(err.Error(), syscall.ENOSPC.Error()) {
		return &Error{Cause: swarm.CauseEnvironment, Err: fmt.Errorf("%w: free up disk space on the node", err)}
	}
	// An extraction also fails for reasons that are not in the layer. containerd's API passes on only their text.
	for _, sign := range []string{
		"failed to mount", context.Canceled.Error(), context.DeadlineExceeded.Error(),
		syscall.EIO.Error(), syscall.EROFS.Error(), syscall.EDQUOT.Error(), syscall.ENOMEM.Error(), syscall.EMFILE.Error(),
	} {
		if strings.Contains(err.Error(), sign) {
			return &Error{Cause: swarm.CauseEnvironment, Err: err}
		}
	}
	for _, sign := range []string{"failed to extract layer", "mismatched rootfs", "no match for platform"} {
		if strings.Contains(err.Error(), sign) {
			return &Error{Cause: swarm.CauseContent, Err: err}
		}
	}
	return &Error{Cause: swarm.CauseEnvironment, Err: err}
}

// markUsed remembers that the image was asked for.
func (s *imageStore) markUsed(ctx context.Context, name string) error {
	service := s.client.ImageService()
	record, err := service.Get(ctx, name)
	if err != nil {
		return environmentError("find image %s: %w", name, err)
	}
	now := time.Now().UTC()
	if last, err := time.Parse(time.RFC3339, record.Labels[usedLabel]); err == nil && now.Sub(last) < usedEvery {
		return nil
	}

	_, err = service.Update(ctx, images.Image{Name: name, Target: record.Target, Labels: map[string]string{usedLabel: now.Format(time.RFC3339)}},
		"labels."+usedLabel)
	if err != nil && !errdefs.IsNotFound(err) {
		return environmentError("mark image %s as used: %w", name, err)
	}
	return nil
}

// PruneImages removes the images that no container uses and that no Pull asked
// for within keep. It returns their names, sorted.
func (s *imageStore) PruneImages(ctx context.Context, keep time.Duration) ([]string, error) {
	ctx = s.namespaced(ctx)
	containers, err := s.client.ContainerService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list containers: %w", err)
	}
	used := make(map[string]bool, len(containers))
	for _, c := range containers {
		used[c.Image] = true
	}

	records, err := s.client.ImageService().List(ctx)
	if err != nil {
		return nil, fmt.Errorf("list images: %w", err)
	}
	var removed []string
	for _, record := range records {
		last, err := time.Parse(time.RFC3339, record.Labels[usedLabel])
		if err != nil {
			last = record.CreatedAt
		}
		if used[record.Name] || time.Since(last) < keep {
			continue
		}
		if err := s.client.ImageService().Delete(ctx, record.Name, images.SynchronousDelete()); err != nil && !errdefs.IsNotFound(err) {
			return removed, fmt.Errorf("remove image %s: %w", record.Name, err)
		}
		s.mu.Lock()
		delete(s.images, record.Name)
		s.mu.Unlock()
		removed = append(removed, record.Name)
	}
	return removed, nil
}
