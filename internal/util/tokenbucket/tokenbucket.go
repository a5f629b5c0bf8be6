// Package tokenbucket implements a token bucket as one timestamp (GCRA), which can be stored in the
// Raft log or for each of many clients. It does not read the clock, lock or sleep.
package tokenbucket

import "time"

// A Bucket measures tokens by the time that they take to refill. The zero value is full.
type Bucket struct{ FullAt time.Time }

// Used returns how much is missing from the bucket. The caller compares it with its burst.
func (b Bucket) Used(now time.Time) time.Duration {
	if b.FullAt.Before(now) {
		return 0
	}
	return b.FullAt.Sub(now)
}

// Take returns the bucket after cost was removed. It never refuses: a bucket can go into debt.
func (b Bucket) Take(now time.Time, cost time.Duration) Bucket {
	if b.FullAt.Before(now) {
		b.FullAt = now
	}
	return Bucket{b.FullAt.Add(cost)}
}
