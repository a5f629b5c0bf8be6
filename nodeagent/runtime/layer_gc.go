package runtime

import (
	"context"
	"fmt"
	"time"

	"github.com/containerd/containerd/v2/core/leases"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// layerGCDelay lets a burst of removals share one collection.
const layerGCDelay = 2 * time.Second

// requestLayerGC schedules a garbage collection after a snapshot was removed. containerd normally
// does this itself, but it misses snapshots that are removed while a collection is deleting files.
// Their layers would stay on disk until the next removal.
func (r *Runtime) requestLayerGC() {
	select {
	case r.layerGC <- struct{}{}:
	default: // already pending
	}
}

// runLayerGC handles requests from requestLayerGC until ctx is done.
func (r *Runtime) runLayerGC(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.layerGC:
		}
		if sleep.For(ctx, layerGCDelay) != nil {
			return
		}
		if err := r.collectLayers(ctx); err != nil && ctx.Err() == nil {
			r.log.Warn("layer garbage collection failed; retrying after the next container removal", "err", err)
		}
	}
}

// collectLayers triggers a garbage collection by deleting an empty lease, because containerd has no
// API to request one directly.
func (r *Runtime) collectLayers(ctx context.Context) error {
	lease, err := r.client.LeasesService().Create(ctx, leases.WithRandomID(), leases.WithExpiration(time.Hour))
	if err == nil {
		err = r.client.LeasesService().Delete(ctx, lease, leases.SynchronousDelete)
	}
	if err != nil {
		return fmt.Errorf("collect garbage: %w", err)
	}
	return nil
}
