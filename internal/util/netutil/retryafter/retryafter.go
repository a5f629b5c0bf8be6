// Package retryafter makes an HTTP client heed servers that ask for time: after
// an answer 403, 429 or 503 with a Retry-After header (RFC 9110, section 10.2.3) the
// host gets no request until that time has passed. It never repeats a request.
package retryafter

import (
	"fmt"
	"math"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	longestWait = 5 * time.Second // that a request waits for its turn; others fail at once
	longestHold = time.Hour       // whatever a server asks for
	mostHosts   = 1000            // that are remembered
)

// BusyError says until when a host has asked for no more requests.
type BusyError struct {
	Host   string
	Until  time.Time
	Unsaid bool // the host named no time: it may want more if it goes on refusing
}

// Error names the host and the time.
func (e *BusyError) Error() string {
	return fmt.Sprintf("rate limited by %s until %s", e.Host, e.Until.Format(time.TimeOnly))
}

// Transport sends requests by way of Inner. It is safe for use by several
// goroutines.
type Transport struct {
	Inner http.RoundTripper // required
	Hosts *Hosts            // optional: shared with other Transports

	own Hosts
}

// Hosts remembers which hosts are to be left alone. The zero value knows none.
type Hosts struct {
	mu    sync.Mutex
	until map[string]time.Time // by host
}

func (t *Transport) hosts() *Hosts {
	if t.Hosts != nil {
		return t.Hosts
	}
	return &t.own
}

// CloseIdleConnections is Inner's, if it has one: http.Client asks for it.
func (t *Transport) CloseIdleConnections() {
	if inner, ok := t.Inner.(interface{ CloseIdleConnections() }); ok {
		inner.CloseIdleConnections()
	}
}

// RoundTrip sends a request, after a short wait if the host asked for one. It
// fails with a BusyError where the wait would be long.
func (t *Transport) RoundTrip(request *http.Request) (*http.Response, error) {
	host := request.URL.Host
	if until := t.hosts().busy(host); !until.IsZero() {
		wait := time.Until(until)
		if wait > longestWait {
			return nil, &BusyError{Host: host, Until: until}
		}
		if err := sleep.For(request.Context(), wait); err != nil {
			return nil, err
		}
	}

	response, err := t.Inner.RoundTrip(request)
	if err == nil && refuses(response.StatusCode) {
		t.hosts().note(host, response.Header.Get("Retry-After"), time.Now())
	}
	return response, err
}

// refuses reports whether a server may ask for time with that answer. GitHub does by 403, too.
func refuses(status int) bool {
	return status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable || status == http.StatusForbidden
}

// busy returns until when a host is to be left alone; zero if it is not.
func (h *Hosts) busy(host string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	until := h.until[host]
	if !until.After(time.Now()) {
		delete(h.until, host)
		return time.Time{}
	}
	return until
}

func (h *Hosts) note(host, header string, now time.Time) {
	wait, ok := Parse(header, now)
	if !ok || wait <= 0 {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.until == nil || len(h.until) >= mostHosts {
		h.until = make(map[string]time.Time)
	}
	h.until[host] = now.Add(min(wait, longestHold))
}

// Parse returns the delay in a Retry-After header, which holds either seconds or an HTTP date. It
// reports false if the header is empty or invalid. The delay is negative for a time in the past,
// and the caller must apply its own upper limit.
func Parse(header string, now time.Time) (time.Duration, bool) {
	if seconds, err := strconv.ParseInt(header, 10, 64); err == nil {
		const limit = int64(math.MaxInt64 / time.Second) // avoids overflow
		return time.Duration(max(-limit, min(seconds, limit))) * time.Second, true
	}
	if at, err := http.ParseTime(header); err == nil {
		return at.Sub(now), true
	}
	return 0, false
}
