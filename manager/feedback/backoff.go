package feedback

import (
	"errors"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
)

// maxDoublings caps the exponential backoff at 32 minutes.
const maxDoublings = 5

// A backoff tracks how long to wait after a forge's rate limit was hit.
type backoff struct {
	until    time.Time
	attempts int // rate limit responses since the last successful request
}

// observeRateLimit updates the backoff from the result of a request and reports whether the request
// was rate limited. If the forge does not specify a delay, the delay doubles with each rate-limited
// request. GitHub requires this backoff and may ban clients that ignore it.
func (b *backoff) observeRateLimit(err error, now time.Time) bool {
	busy, ok := errors.AsType[*retryafter.BusyError](err)
	if !ok {
		if err == nil {
			*b = backoff{}
		}
		return false
	}
	b.until = busy.Until
	if busy.Unsaid {
		b.until = now.Add(busy.Until.Sub(now) << min(b.attempts, maxDoublings))
	}
	b.attempts++
	return true
}
