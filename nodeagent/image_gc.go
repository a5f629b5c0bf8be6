package nodeagent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	imageRetention      = 7 * 24 * time.Hour // how long unused images are retained while the disk has space
	diskCheckInterval   = time.Minute
	neededImagesTimeout = 10 * time.Second
)

// listImages returns the node's images, each with the reason it is retained. Only the managers know
// which images a rollback needs. If no manager is reachable, listImages fails and no image is
// removed.
func (a *Agent) listImages(ctx context.Context, store imageStore) ([]swarm.NodeImage, error) {
	images, err := store.Images(ctx)
	if err != nil || len(images) == 0 {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, neededImagesTimeout)
	defer cancel()
	var needed []swarm.NeededImage
	err = a.link.use(ctx, func(client *wire.Client, session string) (err error) {
		needed, err = client.NeededImages(ctx, session)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("get the list of needed images from a manager: %w", err)
	}
	for i := range images {
		markNeeded(&images[i], needed)
	}
	return images, nil
}

func markNeeded(image *swarm.NodeImage, needed []swarm.NeededImage) {
	for _, need := range needed {
		if need.Manifest != image.Manifest {
			continue
		}
		if !need.Stored {
			image.Services = append(image.Services, need.Service)
		}
		switch {
		case image.Use == swarm.ImageRunning, image.Use == swarm.ImageCurrent:
		case need.Stored:
			image.Use = swarm.ImageStored
		case !need.Rollback:
			image.Use = swarm.ImageCurrent
		case image.Use == swarm.ImageUnused:
			image.Use = swarm.ImageRollback
		}
	}
	slices.Sort(image.Services)
	image.Services = slices.Compact(image.Services)
}

// removeImages removes the images for which the pick function returns true, least recently used
// first. Each removal finishes before pick is called for the next image.
func (a *Agent) removeImages(ctx context.Context, store imageStore, pick func(swarm.NodeImage) bool) ([]swarm.NodeImage, error) {
	images, err := a.listImages(ctx, store)
	errs := []error{err}
	var removed []swarm.NodeImage
	for _, image := range images {
		if !pick(image) {
			continue
		}
		gone, err := store.RemoveImage(ctx, image)
		if errs = append(errs, err); gone {
			a.log.Info("image removed", "image", image.Repository, "digest", image.Manifest, "size", bytesize.Text(image.Size))
			removed = append(removed, image)
			a.images.removed.Add(1)
		}
	}
	return removed, errors.Join(errs...)
}

// collectImages removes unused images that are past the retention period. It also removes newer
// unused images until the disk has room for the given number of incoming bytes. Seeds and the build
// cache go before those. It reports whether it removed anything.
func (a *Agent) collectImages(ctx context.Context, store imageStore, incoming int64) bool {
	freed := a.freeSeeds(incoming)
	freed = a.config.Builder.freeCache(func() bool { return store.DiskPressure(incoming) }) || freed
	removed, err := a.removeImages(ctx, store, func(image swarm.NodeImage) bool {
		return image.Use == swarm.ImageUnused && (time.Since(image.LastUsed) > imageRetention || store.DiskPressure(incoming))
	})
	if err != nil && ctx.Err() == nil {
		a.log.Warn("failed to remove unused images", "err", err)
	}
	return freed || len(removed) > 0
}

// runImageGC garbage-collects images periodically, under disk pressure, and when a pull needs
// space.
func (a *Agent) runImageGC(ctx context.Context) error {
	store := a.runtime.images
	if store == nil {
		return nil
	}
	store.SetImageCollector(func(ctx context.Context, incoming int64) bool { return a.collectImages(ctx, store, incoming) })
	tick := time.NewTicker(diskCheckInterval)
	defer tick.Stop()
	for last := time.Now(); ; {
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
		if time.Since(last) >= pruneEvery || store.DiskPressure(0) {
			a.collectImages(ctx, store, 0)
			last = time.Now()
		}
	}
}

// ImageStats holds a node's image metrics.
type ImageStats struct {
	Bytes        int64  // shared layers count toward every image
	Removed      uint64 // since the agent started
	DiskPressure bool

	FromPeers, FromRegistries uint64 // bytes downloaded since the daemon started
}

// imageMeter caches the state that ImageStats needs between calls.
type imageMeter struct {
	removed atomic.Uint64

	mu       sync.Mutex
	bytes    int64
	measured time.Time
}

// ImageStats returns the node's image metrics. Image sizes are refreshed at most once per
// diskCheckInterval, because measuring them requires containerd requests for every layer.
func (a *Agent) ImageStats(ctx context.Context) (ImageStats, error) {
	store := a.runtime.images
	if store == nil {
		return ImageStats{}, errUnsupported
	}
	m := &a.images
	m.mu.Lock()
	defer m.mu.Unlock()
	if time.Since(m.measured) >= diskCheckInterval {
		images, err := store.Images(ctx)
		if err = cmp.Or(err, ctx.Err()); err != nil { // sizes are incomplete after a timeout
			return ImageStats{}, err
		}
		m.bytes, m.measured = 0, time.Now()
		for _, image := range images {
			m.bytes += image.Size
		}
	}
	stats := ImageStats{Bytes: m.bytes, Removed: m.removed.Load(), DiskPressure: store.DiskPressure(0)}
	if a.runtime.blobs != nil {
		stats.FromPeers, stats.FromRegistries = a.runtime.blobs.ImageTraffic()
	}
	return stats, nil
}

// serveImages serves `gitswarm image ls` and `gitswarm image prune`.
func (a *Agent) serveImages(ctx context.Context, request *swarm.ImageRequest) (_ *swarm.ImageResponse, err error) {
	store := a.runtime.images
	if store == nil {
		return nil, errUnsupported
	}
	var response swarm.ImageResponse
	if request.Prune {
		a.config.Builder.freeCache(func() bool { return request.All })
		response.Images, err = a.removeImages(ctx, store, func(image swarm.NodeImage) bool {
			return image.Use == swarm.ImageUnused || request.All && image.Use == swarm.ImageRollback
		})
	} else {
		response.Images, err = a.listImages(ctx, store)
	}
	return &response, err
}
