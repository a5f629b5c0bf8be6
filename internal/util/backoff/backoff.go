// Package backoff computes delays for exponential backoff. It does not sleep, read the clock or
// decide whether to retry.
package backoff

import "time"

// Delay returns min(base * 2^attempt, limit). Attempts count from 0. The computation never
// overflows.
func Delay(base, limit time.Duration, attempt int) time.Duration {
	attempt = max(attempt, 0)
	if base > limit>>attempt {
		return limit
	}
	return base << attempt
}

// Jitter multiplies a delay by a random factor between low and high, so that clients that failed
// together do not retry together. The random argument must be in [0, 1), as returned by
// rand.Float64.
func Jitter(delay time.Duration, low, high, random float64) time.Duration {
	return time.Duration(float64(delay) * (low + (high-low)*random))
}

// Backoff counts the attempts of a retry loop. It is not safe for concurrent use.
type Backoff struct {
	Base, Limit time.Duration

	attempt int
}

// Current returns the delay for the current attempt.
func (b *Backoff) Current() time.Duration { return Delay(b.Base, b.Limit, b.attempt) }

// Next returns the delay for the current attempt and advances to the next one.
func (b *Backoff) Next() time.Duration {
	delay := b.Current()
	b.attempt++
	return delay
}

// Reset returns to the first attempt.
func (b *Backoff) Reset() { b.attempt = 0 }
