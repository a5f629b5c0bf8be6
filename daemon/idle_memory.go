package daemon

import (
	"context"
	"runtime/metrics"
	"time"

	"github.com/gitswarm/gitswarm/internal/sleep"
)

const (
	idleCheckInterval = 5 * time.Second
	maxIdleAllocation = 2 << 20 // bytes in one interval; heartbeats take a fraction of it
	minGarbage        = 4 << 20 // bytes allocated since the last release that justify another
)

// readHeap returns the bytes allocated since the process started, and those in use.
func readHeap() (allocated, live uint64) {
	samples := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	metrics.Read(samples)
	return samples[0].Value.Uint64(), samples[1].Value.Uint64()
}

// releaseWhenIdle calls release once the daemon has become idle after some work, until ctx ends.
// Starting, joining and deploying leave behind a grown heap and most of the binary's pages, which
// an idle daemon does not use. The threshold grows with the live heap, as a collection's cost does.
func releaseWhenIdle(ctx context.Context, heap func() (allocated, live uint64), release func()) error {
	var checked, released uint64
	for sleep.For(ctx, idleCheckInterval) == nil {
		allocated, live := heap()
		if allocated-checked <= maxIdleAllocation && allocated-released >= max(minGarbage, live/2) {
			release()
			released = allocated
		}
		checked = allocated
	}
	return nil
}
