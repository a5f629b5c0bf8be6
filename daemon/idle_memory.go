package daemon

import (
	"context"
	"runtime/metrics"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	idleCheckInterval = 5 * time.Second
	maxIdleAllocation = 2 << 20 // bytes per interval; heartbeats allocate a fraction of this
	minGarbage        = 4 << 20 // bytes that must be allocated before memory is released again
)

// readHeap returns the total bytes allocated since the process started and the size of the live
// heap.
func readHeap() (allocated, live uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64(), samples[1].Value.Uint64()
}

// releaseWhenIdle releases memory each time the daemon becomes idle after a period of work, until
// ctx is done. Startup, joins and deployments leave a large heap and most of the binary in memory,
// and an idle daemon needs neither. Collecting a larger heap costs more, so the amount of
// allocation that triggers a release grows with the live heap.
func releaseWhenIdle(ctx context.Context, heap func() (allocated, live uint64), release func()) error {
	var checked, released uint64
	for sleep.For(ctx, sleep.Aligned(idleCheckInterval)) == nil {
		allocated, live := heap()
		if allocated-checked <= maxIdleAllocation && allocated-released >= max(minGarbage, live/2) {
			release()
			released = allocated
		}
		checked = allocated
	}
	return nil
}
