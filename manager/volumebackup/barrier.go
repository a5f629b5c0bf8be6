package volumebackup

import (
	"context"
	"sync/atomic"
)

// A barrier lets a fixed number of goroutines wait for each other, once.
type barrier struct {
	missing atomic.Int64
	open    chan struct{}
}

func newBarrier(parties int) *barrier {
	b := &barrier{open: make(chan struct{})}
	b.missing.Store(int64(parties))
	return b
}

// wait blocks until all parties have called it, or ctx is done.
func (b *barrier) wait(ctx context.Context) error {
	if b.missing.Add(-1) == 0 {
		close(b.open)
	}
	select {
	case <-b.open:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
