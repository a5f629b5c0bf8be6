package page

import (
	"cmp"
	"compress/gzip"
	"context"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

// Viewer is the user who is viewing the UI.
type Viewer struct {
	Name   string `json:"name"`
	Role   string `json:"role"`
	Source string `json:"source,omitempty"` // set if the token is scoped to one source or environment

	Environment string `json:"environment,omitempty"`
}

// View supplies the data for one live stream.
type View struct {
	Viewer  Viewer
	Read    func() Contents
	Changes func() <-chan struct{} // returns a channel that is closed on the next change
	Answers func() bool            // reports whether this manager should keep serving the viewer; nil means always
	Once    bool                   // set while there is no leader: send the known state once, then let the client reconnect
}

// Live streams cluster changes to the UI. The zero value is ready to use.
type Live struct {
	mu    sync.Mutex
	feeds map[string]*feed // keyed by Viewer.Source
}

func (l *Live) feedOf(viewer Viewer) *feed {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.feeds == nil {
		l.feeds = map[string]*feed{}
	}
	if l.feeds[viewer.Source] == nil {
		l.feeds[viewer.Source] = &feed{name: rand.Text()[:10], removed: map[string]uint64{}}
	}
	return l.feeds[viewer.Source]
}

const (
	heartbeatInterval = 4 * time.Second // the client reconnects if heartbeats stop
	debounceDelay     = 50 * time.Millisecond
	throttleFactor    = 4 // pause for this many times the duration of a read, to limit the CPU use of streams
	maxThrottle       = 300 * time.Millisecond
	writeTimeout      = 30 * time.Second
	retryDirective    = "retry: 1000\n\n" // reconnect delay; the default is 3s, but the UI reports stale data after 2s
)

// Serve streams server-sent events (SSE) until the client disconnects or should be served by
// another manager. The first event is "hello", which describes the viewer. It is followed by
// "change" events.
//
// A client that sends its last event ID receives only the changes that it missed. Browsers send the
// ID in the Last-Event-ID header when they reconnect. The UI sends it as ?after=ID when its tab
// becomes visible again.
func (l *Live) Serve(w http.ResponseWriter, r *http.Request, view View) {
	feed := l.feedOf(view.Viewer)
	out := newEventWriter(w, r)
	defer out.close()
	seen := uint64(0)
	last := cmp.Or(r.Header.Get("Last-Event-ID"), r.URL.Query().Get("after"))
	if name, version, ok := strings.Cut(last, "."); ok && name == feed.name {
		seen, _ = strconv.ParseUint(version, 10, 64)
	}
	_, _ = io.WriteString(out.w, retryDirective) // the next write reports any error
	if out.send("hello", "", view.Viewer) != nil {
		return
	}

	changedAt, sent := time.Now(), time.Time{}
	for r.Context().Err() == nil {
		changed := view.Changes()
		readDuration := feed.refresh(changedAt, view.Read)
		delta, version := feed.changesSince(seen)
		if delta.All || version != seen || time.Since(sent) >= heartbeatInterval {
			if out.send("change", fmt.Sprintf("%s.%d", feed.name, version), delta) != nil {
				return
			}
			seen, sent = version, time.Now()
		}
		if view.Once {
			return
		}
		changedAt = waitForChange(r.Context(), changed)
		_ = sleep.For(r.Context(), max(debounceDelay, min(throttleFactor*readDuration, maxThrottle)))
		if view.Answers != nil && !view.Answers() {
			return
		}
	}
}

// waitForChange waits for a change and returns the current time. It also returns after
// heartbeatInterval, because status messages contain durations that need refreshing.
func waitForChange(ctx context.Context, changed <-chan struct{}) time.Time {
	timer := time.NewTimer(heartbeatInterval)
	defer timer.Stop()
	select {
	case <-ctx.Done():
	case <-changed:
	case <-timer.C:
	}
	return time.Now()
}

// eventWriter writes server-sent events, gzip-compressed if the client accepts it.
type eventWriter struct {
	w       io.Writer
	gz      *gzip.Writer
	control *http.ResponseController
}

func newEventWriter(w http.ResponseWriter, r *http.Request) *eventWriter {
	out := &eventWriter{w: w, control: http.NewResponseController(w)}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no") // disable response buffering in nginx
	if strings.Contains(r.Header.Get("Accept-Encoding"), "gzip") {
		w.Header().Set("Content-Encoding", "gzip")
		out.gz = gzip.NewWriter(w)
		out.w = out.gz
	}
	return out
}

func (e *eventWriter) send(kind, id string, value any) error {
	data, err := json.Marshal(value)
	if err != nil {
		return fmt.Errorf("encode event: %w", err)
	}
	if id != "" {
		id = "id: " + id + "\n"
	}
	_ = e.control.SetWriteDeadline(time.Now().Add(writeTimeout)) // not all transports support deadlines
	if _, err := fmt.Fprintf(e.w, "event: %s\n%sdata: %s\n\n", kind, id, data); err != nil {
		return fmt.Errorf("send event: %w", err)
	}
	if e.gz != nil {
		if err := e.gz.Flush(); err != nil {
			return fmt.Errorf("send event: %w", err)
		}
	}
	return e.control.Flush()
}

func (e *eventWriter) close() {
	if e.gz != nil {
		_ = e.gz.Close() // the client may have disconnected
	}
}
