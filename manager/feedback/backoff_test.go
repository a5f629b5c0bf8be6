package feedback

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
)

func TestBackoffDoublesWithoutRetryAfter(t *testing.T) {
	now := time.Date(2026, 12, 22, 10, 0, 0, 0, time.UTC)
	noDelayGiven := func() error {
		return fmt.Errorf("list pull requests: %w", &retryafter.BusyError{Until: now.Add(time.Minute), Unsaid: true})
	}
	var b backoff
	for i, want := range []time.Duration{1, 2, 4, 8, 16, 32, 32} {
		if busy := b.observeRateLimit(noDelayGiven(), now); !busy || b.until.Sub(now) != want*time.Minute {
			t.Errorf("backoff %d = %s, want %d minutes", i+1, b.until.Sub(now), want)
		}
		now = b.until
	}
	if b.observeRateLimit(&retryafter.BusyError{Until: now.Add(5 * time.Second)}, now); b.until.Sub(now) != 5*time.Second {
		t.Errorf("got backoff %s, want the requested 5s", b.until.Sub(now))
	}
	if until := b.until; b.observeRateLimit(errors.New("the token needs a right"), now) || b.until != until {
		t.Error("an error other than a rate limit changed the backoff")
	}
	b.observeRateLimit(nil, now)
	if b.observeRateLimit(noDelayGiven(), now); b.until.Sub(now) != time.Minute {
		t.Errorf("backoff after a success = %s, want 1m", b.until.Sub(now))
	}
}
