package volumebackup

import (
	"context"
	"time"
)

// background runs work on its own goroutine, unless work with the same key is still running. It
// keeps calls to nodes and buckets off the Lead goroutine. A failure is logged; the caller retries
// on a later tick.
func (t *term) background(ctx context.Context, key string, work func(context.Context) error) {
	if _, running := t.busy.LoadOrStore(key, true); running {
		return
	}
	t.running.Go(func() {
		defer t.busy.Delete(key)
		if err := work(ctx); err != nil && ctx.Err() == nil {
			t.Log.Warn("failed to reconcile volume backups; retrying", "step", key, "err", err)
		}
	})
}

// backOff records that the periodic work with the given key failed.
func (t *term) backOff(key string) { t.retryAt.Store(key, time.Now().Add(retryDelay)) }

// backingOff reports whether the work with the given key failed within the last retryDelay.
func (t *term) backingOff(key string) bool {
	at, failed := t.retryAt.Load(key)
	if failed && time.Now().Before(at.(time.Time)) {
		return true
	}
	t.retryAt.Delete(key)
	return false
}
