// Package forward routes control API requests from any manager to the Raft leader. During an
// election, requests wait for the new leader. If there is still no leader, operations that tolerate
// stale reads are served from local state and all others are rejected.
package forward

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Timeouts for finding a leader. They are measured from this manager's last contact with a leader.
// A request therefore waits through an election, but fails quickly if quorum was lost some time
// ago.
const (
	maxWriteWait         = 10 * time.Second
	maxReadWait          = 4 * time.Second
	minWriteWait         = time.Second
	minReadWait          = 50 * time.Millisecond
	confirmTimeout       = 2 * time.Second
	leaderPollInterval   = 25 * time.Millisecond
	leaderContactTimeout = 500 * time.Millisecond // stop forwarding after this long without contact; the leader may be dead
)

// Machine-readable failure codes.
const (
	CodeNoQuorum = "no-quorum" // there is no leader and too few managers are reachable
	CodeNoLeader = "no-leader" // there is no leader yet, but a quorum is reachable
)

// maxBufferedBody is the size of the largest request body that is buffered for retries.
const maxBufferedBody = 1 << 20

// sinceLeader returns the time since the last contact with a leader. The result is capped at this
// manager's uptime, so that requests to a newly started manager wait for it to find the leader.
func (s Forwarder) sinceLeader() time.Duration {
	return min(time.Since(s.Managers.LastContact()), time.Since(s.Started))
}

// leaderWait returns how long a request may wait for a leader, given the time since the last
// contact with one.
func leaderWait(terms access.Requirements, sinceContact time.Duration) time.Duration {
	if terms.Stale || terms.Brief {
		return max(min(maxReadWait-sinceContact, maxReadWait), minReadWait)
	}
	return max(min(maxWriteWait-sinceContact, maxWriteWait), minWriteWait)
}

// dialError marks a request that never reached a manager and is therefore safe to retry.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

// errNotLeader means that the receiving manager is not the leader and did not execute the request.
var errNotLeader = errors.New("this manager is not the leader")

// notLeaderHeader marks a response that reports errNotLeader.
const notLeaderHeader = "Gitswarm-Again"

// NewTransport returns a transport for requests to other managers. dial must return mutually
// authenticated TLS connections.
func NewTransport(dial func(ctx context.Context, address string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err != nil {
				return nil, dialError{err}
			}
			return conn, nil
		},
		DisableCompression:  true,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     time.Minute, // shorter than the server's idle timeout of two minutes
	}
}

// managers is this manager's view of the Raft membership.
type managers interface {
	Members() []status.Member
	Leader() (leader status.Member, known bool)
	LastContact() time.Time        // last contact with the leader; the current time on the leader itself
	Confirm(context.Context) error // blocks until all previously acknowledged writes are applied locally
}

// Forwarder routes requests to the leader, which may be this manager. Only Removed is optional.
type Forwarder struct {
	Node     swarm.NodeID // this manager's ID
	Managers managers
	Nodes    func() []swarm.Node
	Pass     http.RoundTripper // transport to other managers; see NewTransport
	Started  time.Time         // when this manager started
	Here     http.Handler      // serves requests locally

	Removed func(context.Context) bool // asks the other managers whether this one was removed
}

// Forward serves r locally if this manager is the leader, and otherwise proxies it to the leader.
// It retries until the wait for a leader times out.
func (s Forwarder) Forward(w http.ResponseWriter, r *http.Request, terms access.Requirements) {
	w, rewind, err := rewindable(w, r)
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	waitCtx, cancel := context.WithTimeout(r.Context(), leaderWait(terms, s.sinceLeader()))
	defer cancel()

	for waitCtx.Err() == nil {
		switch s.attempt(waitCtx, w, r) {
		case handled:
			return
		case retryable:
			if !rewind() {
				failure.Refuse(w, failure.Unavailable("the leader changed during the request", "try again"))
				return
			}
		}
		_ = sleep.For(waitCtx, leaderPollInterval)
	}
	s.leaderless(w, r, terms)
}

// result is the outcome of one attempt to serve a request.
type result int

const (
	handled   result = iota // a response was written
	retryable               // the request had no effect, but its body may have been read
)

func (s Forwarder) attempt(waitCtx context.Context, w http.ResponseWriter, r *http.Request) result {
	leader, known := s.Managers.Leader()
	switch {
	case !known:
		return s.handleNotLeader(w, r)
	case leader.Node == s.Node:
		confirmCtx, cancel := context.WithTimeout(waitCtx, confirmTimeout)
		defer cancel()
		if s.Managers.Confirm(confirmCtx) != nil {
			return s.handleNotLeader(w, r)
		}
		s.Here.ServeHTTP(w, r)
		return handled
	case access.CallerOf(r.Context()).Passed:
		return s.handleNotLeader(w, r)
	case s.sinceLeader() > leaderContactTimeout:
		return retryable
	case r.Method != http.MethodGet && !s.isReachable(waitCtx, leader.Address):
		return retryable
	}
	return s.send(w, r, leader.Address)
}

// isReachable probes the leader before a write is forwarded. A write that is sent to a dead leader
// cannot be retried safely, but a failed probe can.
func (s Forwarder) isReachable(ctx context.Context, address string) bool {
	watchCtx, _, cancel := s.watchLeader(ctx, address, 0)
	defer cancel()
	return s.probe(watchCtx, address) == nil
}

// handleNotLeader handles a request when this manager turns out not to be the leader. If another
// manager forwarded the request, it is rejected, because a request is forwarded at most once. If a
// client sent it directly, it is retried.
func (s Forwarder) handleNotLeader(w http.ResponseWriter, r *http.Request) result {
	if !access.CallerOf(r.Context()).Passed {
		return retryable
	}
	w.Header().Set(notLeaderHeader, "1")
	failure.Refuse(w, &failure.Failure{
		Title: http.StatusText(http.StatusServiceUnavailable), Status: http.StatusServiceUnavailable,
		Detail: errNotLeader.Error(), Code: CodeNoLeader,
	})
	return handled
}

// deposedTimeout is how long a former leader has to respond after another manager takes over.
const deposedTimeout = 250 * time.Millisecond

// watchLeader returns a context that is canceled when the manager at the given address is no longer
// the leader. That is the case once another leader is known, or once no leader has been reachable
// for maxWriteWait. Cancellation is delayed by the grace period.
//
// This detects a powered-off host much sooner than a TCP timeout. Call stopWatch when the response
// arrives.
func (s Forwarder) watchLeader(ctx context.Context, address string, grace time.Duration) (watchCtx context.Context, stopWatch func(), cancel context.CancelFunc) {
	watchCtx, cancel = context.WithCancel(ctx)
	stopped := make(chan struct{})
	go func() {
		for lastConfirmed := time.Now(); ; {
			select {
			case <-watchCtx.Done():
				return
			case <-stopped:
				return
			case <-time.After(leaderPollInterval):
			}
			leader, known := s.Managers.Leader()
			if s.sinceLeader() < maxWriteWait && (!known || leader.Address == address) {
				lastConfirmed = time.Now()
			} else if time.Since(lastConfirmed) >= grace {
				cancel()
				return
			}
		}
	}()
	return watchCtx, sync.OnceFunc(func() { close(stopped) }), cancel
}

// send proxies a request to address. It supports connection upgrades and streaming responses.
func (s Forwarder) send(w http.ResponseWriter, r *http.Request, address string) result {
	watchCtx, stopWatch, cancel := s.watchLeader(r.Context(), address, deposedTimeout)
	defer cancel()
	var proxyErr error
	proxy := &httputil.ReverseProxy{
		Transport:     s.Pass,
		FlushInterval: -1,
		Rewrite: func(out *httputil.ProxyRequest) {
			out.SetURL(&url.URL{Scheme: "http", Host: address})
			out.Out.Header.Del("Authorization")
			out.Out.Header.Set(access.CallerHeader, access.CallerOf(r.Context()).Header())
		},
		ModifyResponse: func(resp *http.Response) error {
			if !resumes(r) {
				stopWatch()
			}
			if resp.Header.Get(notLeaderHeader) != "" {
				return errNotLeader
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) { proxyErr = err },
		ErrorLog:     nil,
	}
	proxy.ServeHTTP(w, r.WithContext(watchCtx))

	var dialErr dialError
	switch {
	case proxyErr == nil:
		return handled
	case errors.As(proxyErr, &dialErr), errors.Is(proxyErr, errNotLeader), r.Method == http.MethodGet:
		return retryable
	case r.Context().Err() != nil:
		return handled // the client disconnected
	}
	if watchCtx.Err() != nil {
		proxyErr = errors.New("the leader changed")
	}
	failure.Refuse(w, failure.New(http.StatusBadGateway, fmt.Sprintf("no response from the leader at %s: %v", address, proxyErr),
		"the request may have been applied; run `gitswarm events` to check"))
	return handled
}

// resumes reports whether the client of a stream continues it if it breaks. Such a stream is cut when the
// leader changes, because a frozen leader would keep it open and silent.
func resumes(r *http.Request) bool {
	query := r.URL.Query()
	return r.URL.Path == "/v1/logs" && query.Get("follow") == "true" && query.Get("build") == ""
}

// rewindable prepares a request so that it can be retried. A small body is buffered. A request with
// a large body can be retried only if none of the body has been read.
//
// The returned rewind function resets the body and reports whether a retry is possible. The caller
// must write the response to the returned ResponseWriter.
func rewindable(w http.ResponseWriter, r *http.Request) (out http.ResponseWriter, rewind func() bool, err error) {
	if r.ContentLength < 0 || r.ContentLength > maxBufferedBody {
		large := &trackedBody{ReadCloser: r.Body}
		r.Body = large
		return w, func() bool { return !large.started }, nil
	}
	buf, err := io.ReadAll(r.Body)
	if err != nil {
		return w, nil, failure.Invalid("read request: "+err.Error(), "")
	}
	reset := func() bool {
		r.Body = io.NopCloser(bytes.NewReader(buf))
		return true
	}
	reset()
	return noDeadlineWriter{w}, reset, nil
}

// noDeadlineWriter is a ResponseWriter that ignores read deadlines. The router sets a deadline for
// reading the request body. If the body is already buffered, that deadline would cancel the request
// as if the client had disconnected.
type noDeadlineWriter struct{ http.ResponseWriter }

// SetReadDeadline is a no-op.
func (noDeadlineWriter) SetReadDeadline(time.Time) error { return nil }

// Unwrap returns the underlying writer for http.ResponseController.
func (w noDeadlineWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// trackedBody is a request body that records whether it has been read from. Close does nothing
// before the first read, so that the body can still be sent to another manager. The HTTP server
// closes the body when the request ends.
type trackedBody struct {
	io.ReadCloser
	started bool
}

func (b *trackedBody) Read(p []byte) (int, error) {
	b.started = true
	return b.ReadCloser.Read(p)
}

func (b *trackedBody) Close() error {
	if !b.started {
		return nil
	}
	return b.ReadCloser.Close()
}
