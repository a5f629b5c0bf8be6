package controller

import (
	"context"
	"errors"
	"log/slog"
	"sync"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
)

// Jobs keeps slow work, such as requests to nodes and buckets, off a controller's goroutine. At most
// one job runs for each key. The zero value is ready. Call Wait after Run has returned.
type Jobs struct {
	sync.WaitGroup
	keys sync.Map
}

// Start runs work on its own goroutine, unless the key is busy. A failure is logged and counted, but
// raises no condition, because its cause is outside the leader. A later pass starts the job again.
func (j *Jobs) Start(ctx context.Context, key string, work func(context.Context) error) {
	if !j.TryLock(key) {
		return
	}
	j.Go(func() {
		defer j.Unlock(key)
		err := work(ctx)
		if l, ok := ctx.Value(loopKey{}).(*loop); ok && err != nil && ctx.Err() == nil {
			l.stats.errors.Add(1)
			l.log.Warn("background job failed; will retry", "controller", l.Name, "key", key, "err", err)
		}
	})
}

// TryLock makes a key busy for work on the caller's goroutine. It returns false if it is busy already.
func (j *Jobs) TryLock(key string) bool {
	_, busy := j.keys.LoadOrStore(key, true)
	return !busy
}

// Unlock undoes TryLock.
func (j *Jobs) Unlock(key string) { j.keys.Delete(key) }

// Busy reports whether a job with the key is running.
func (j *Jobs) Busy(key string) bool {
	_, busy := j.keys.Load(key)
	return busy
}

// Persist records the result of a job: it calls propose until that succeeds, the result is stale, or
// the term is over.
func Persist(ctx context.Context, log *slog.Logger, propose func() error) {
	for ; ctx.Err() == nil; _ = sleep.For(ctx, minBackoff) {
		err := propose()
		if err == nil || ctx.Err() != nil || errors.Is(err, store.ErrStale) {
			return
		}
		log.Warn("failed to record a result; will retry", "err", err)
	}
}
