package volumebackup

import "context"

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
