// Package sleep provides a sleep that a context can cancel.
package sleep

import (
	"context"
	"time"
)

// For sleeps for d. It returns the context's error if ctx is done first.
func For(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Aligned returns a delay of at most interval for a loop that polls. It ends on a full second of the
// clock, or else on a multiple of the interval, so that the loops of a process wake up together:
// waking an idle process costs more than most polls. Do not use it for messages to other nodes,
// which would then all arrive at once.
func Aligned(interval time.Duration) time.Duration {
	now, step := time.Now(), interval
	if interval%time.Second == 0 {
		step = time.Second
	}
	return now.Add(interval).Truncate(step).Sub(now)
}
