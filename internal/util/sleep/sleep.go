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
