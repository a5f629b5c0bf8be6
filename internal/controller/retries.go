package controller

import (
	"maps"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/backoff"
)

// forgetAfter is how long a failure is kept once its retry is due. A key that is not retried is gone.
const forgetAfter = 5 * time.Minute

// Retries tracks the backoff of each key. The zero value is ready, and safe for concurrent use.
type Retries[K comparable] struct {
	mu       sync.Mutex
	failures map[K]failure
}

// failure is an unbroken series of errors.
type failure struct {
	count          int
	since, retryAt time.Time
	message        string // of the last error
}

func (f failure) forgotten() bool { return time.Since(f.retryAt) > forgetAfter }

// Record notes the result of an attempt. After an error it returns the delay before the next attempt,
// which doubles from base to limit, and whether the previous attempt had the same error.
func (r *Retries[K]) Record(key K, err error, base, limit time.Duration) (delay time.Duration, repeated bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if err == nil {
		delete(r.failures, key)
		return 0, false
	}
	if r.failures == nil {
		r.failures = make(map[K]failure)
	}
	last := r.failures[key]
	if last.forgotten() {
		maps.DeleteFunc(r.failures, func(_ K, f failure) bool { return f.forgotten() })
		last = failure{since: time.Now()}
	}
	delay = backoff.Delay(base, limit, last.count)
	r.failures[key] = failure{last.count + 1, last.since, time.Now().Add(delay), err.Error()}
	return delay, last.message == err.Error()
}

// Waiting reports whether the key's next attempt is not due yet.
func (r *Retries[K]) Waiting(key K) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return time.Now().Before(r.failures[key].retryAt)
}

func (r *Retries[K]) clear() {
	r.mu.Lock()
	defer r.mu.Unlock()
	clear(r.failures)
}
