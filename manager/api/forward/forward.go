// Package forward has the leader answer the requests that any manager gets. It waits while
// managers elect one. Where there is none, it has this manager answer what it may answer by
// what it knows, and refuses the rest.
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

	"github.com/gitswarm/gitswarm/internal/sleep"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// How long a request waits for a leader. The time counts from the last contact with
// one: an election is waited for, and a lost quorum is reported at once.
const (
	changeWait      = 10 * time.Second
	readWait        = 4 * time.Second
	leastChangeWait = time.Second
	leastReadWait   = 50 * time.Millisecond
	confirmTime     = 2 * time.Second
	pollLeaderEvery = 25 * time.Millisecond
	leaderSilence   = 500 * time.Millisecond // after it a leader gets no requests: it may be dead
)

// Codes of failures, for programs.
const (
	CodeNoQuorum = "no-quorum" // no leader, and too few managers answer
	CodeNoLeader = "no-leader" // no leader yet, but enough managers answer
)

// maxKeptBody is how long a body may be that is kept, to be sent once more.
const maxKeptBody = 1 << 20

// sinceLeader is how long ago the last contact with a leader was, or the start of this
// manager: one that has just started waits for its first contact.
func (s Forwarder) sinceLeader() time.Duration {
	return min(time.Since(s.Managers.LastContact()), time.Since(s.Started))
}

// leaderWait is how long a request waits if the last contact with a leader was that long
// ago.
func leaderWait(asks access.Terms, silence time.Duration) time.Duration {
	if asks.Stale || asks.Brief {
		return max(min(readWait-silence, readWait), leastReadWait)
	}
	return max(min(changeWait-silence, changeWait), leastChangeWait)
}

// notConnected is the error of a request that never reached a manager: it may be sent to
// another one.
type notConnected struct{ error }

func (e notConnected) Unwrap() error { return e.error }

// errNotLeading is a manager's answer that it does not lead: it did nothing.
var errNotLeading = errors.New("the manager that was asked does not lead")

// notLeadingHeader marks that answer.
const notLeadingHeader = "Gitswarm-Again"

// NewTransport sends requests to other managers over the connections that dial
// makes: TLS, with both sides' certificates verified.
func NewTransport(dial func(ctx context.Context, address string) (net.Conn, error)) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
			conn, err := dial(ctx, address)
			if err != nil {
				return nil, notConnected{err}
			}
			return conn, nil
		},
		DisableCompression:  true,
		MaxIdleConnsPerHost: 8,
		IdleConnTimeout:     time.Minute, // sooner than the other side closes, which does so after two
	}
}

// managers is what this manager knows of all managers.
type managers interface {
	Members() []status.Member
	Leader() (leader status.Member, known bool)
	LastContact() time.Time        // with the leader; on the leader it is now
	Confirm(context.Context) error // returns once this manager knows all that was acknowledged before
}

// Forwarder has the leader answer requests: this manager, or another one. All fields are
// required.
type Forwarder struct {
	Node     swarm.NodeID // this manager
	Managers managers
	Nodes    func() []swarm.Node
	Pass     http.RoundTripper // to other managers, see NewTransport
	Started  time.Time         // this manager
	Here     http.Handler      // answers as this manager
}

// Forward has the leader answer: this manager, if it leads, or the one that does.
func (s Forwarder) Forward(w http.ResponseWriter, r *http.Request, asks access.Terms) {
	w, again, err := rewindable(w, r)
	if err != nil {
		failure.Refuse(w, err)
		return
	}
	waiting, cancel := context.WithTimeout(r.Context(), leaderWait(asks, s.sinceLeader()))
	defer cancel()

	for waiting.Err() == nil {
		switch s.attempt(waiting, w, r) {
		case answered:
			return
		case notAnswered:
			if !again() {
				failure.Refuse(w, failure.Unavailable("the leader changed during the request", "try again"))
				return
			}
		}
		_ = sleep.For(waiting, pollLeaderEvery)
	}
	s.leaderless(w, r, asks)
}

// result is how an attempt to have a request answered ended.
type result int

const (
	answered    result = iota // the client has its answer
	notAnswered               // nobody did anything; the body may have been read
)

func (s Forwarder) attempt(waiting context.Context, w http.ResponseWriter, r *http.Request) result {
	leader, known := s.Managers.Leader()
	switch {
	case !known:
		return s.notLeading(w, r)
	case leader.Node == s.Node:
		confirming, cancel := context.WithTimeout(waiting, confirmTime)
		defer cancel()
		if s.Managers.Confirm(confirming) != nil {
			return s.notLeading(w, r)
		}
		s.Here.ServeHTTP(w, r)
		return answered
	case access.CallerOf(r.Context()).Passed:
		return s.notLeading(w, r)
	case s.sinceLeader() > leaderSilence:
		return notAnswered
	case r.Method != http.MethodGet && !s.responds(waiting, leader.Address):
		return notAnswered
	}
	return s.send(w, r, leader.Address)
}

// responds reports whether the leader is alive. A write that was sent to a dead leader fails,
// because it cannot safely be retried; a probe can.
func (s Forwarder) responds(ctx context.Context, address string) bool {
	watched, _, end := s.whileLeading(ctx, address, 0)
	defer end()
	return s.probe(watched, address) == nil
}

// notLeading tells another manager that this one does not lead: a request is forwarded
// once. A client of this manager waits.
func (s Forwarder) notLeading(w http.ResponseWriter, r *http.Request) result {
	if !access.CallerOf(r.Context()).Passed {
		return notAnswered
	}
	w.Header().Set(notLeadingHeader, "1")
	failure.Refuse(w, &failure.Failure{
		Title: http.StatusText(http.StatusServiceUnavailable), Status: http.StatusServiceUnavailable,
		Detail: errNotLeading.Error(), Code: CodeNoLeader,
	})
	return answered
}

// deposedTimeout is how long a former leader may take to answer a request once another
// manager leads.
const deposedTimeout = 250 * time.Millisecond

// whileLeading returns a context that ends once another manager than the one at address
// has led for grace, or there was no contact with a leader for long. Connections to a machine
// without power fail much later. An answer ends the watch.
func (s Forwarder) whileLeading(ctx context.Context, address string, grace time.Duration) (watched context.Context, answers func(), end context.CancelFunc) {
	watched, end = context.WithCancel(ctx)
	heard := make(chan struct{})
	go func() {
		for led := time.Now(); ; {
			select {
			case <-watched.Done():
				return
			case <-heard:
				return
			case <-time.After(pollLeaderEvery):
			}
			leader, known := s.Managers.Leader()
			if s.sinceLeader() < changeWait && (!known || leader.Address == address) {
				led = time.Now()
			} else if time.Since(led) >= grace {
				end()
				return
			}
		}
	}()
	return watched, sync.OnceFunc(func() { close(heard) }), end
}

// send forwards a request, upgrades and streams included.
func (s Forwarder) send(w http.ResponseWriter, r *http.Request, address string) result {
	watched, answers, end := s.whileLeading(r.Context(), address, deposedTimeout)
	defer end()
	var failed error
	proxy := &httputil.ReverseProxy{
		Transport:     s.Pass,
		FlushInterval: -1,
		Rewrite: func(out *httputil.ProxyRequest) {
			out.SetURL(&url.URL{Scheme: "http", Host: address})
			out.Out.Header.Del("Authorization")
			out.Out.Header.Set(access.CallerHeader, access.CallerOf(r.Context()).Header())
		},
		ModifyResponse: func(answer *http.Response) error {
			answers()
			if answer.Header.Get(notLeadingHeader) != "" {
				return errNotLeading
			}
			return nil
		},
		ErrorHandler: func(_ http.ResponseWriter, _ *http.Request, err error) { failed = err },
		ErrorLog:     nil,
	}
	proxy.ServeHTTP(w, r.WithContext(watched))

	var never notConnected
	switch {
	case failed == nil:
		return answered
	case errors.As(failed, &never), errors.Is(failed, errNotLeading), r.Method == http.MethodGet:
		return notAnswered
	case r.Context().Err() != nil:
		return answered // the client is gone
	}
	if watched.Err() != nil {
		failed = errors.New("another manager leads now")
	}
	failure.Refuse(w, failure.New(http.StatusBadGateway, fmt.Sprintf("no answer from the leader at %s: %v", address, failed),
		"the request may have been carried out: gitswarm events shows it"))
	return answered
}

// rewindable lets a request be sent once more: a body that is small is kept,
// a larger one can be sent once. The answer goes to the writer that it returns.
func rewindable(w http.ResponseWriter, r *http.Request) (to http.ResponseWriter, again func() bool, err error) {
	if r.ContentLength < 0 || r.ContentLength > maxKeptBody {
		large := &unreadBody{ReadCloser: r.Body}
		r.Body = large
		return w, func() bool { return !large.began }, nil
	}
	kept, err := io.ReadAll(r.Body)
	if err != nil {
		return w, nil, failure.Invalid("read request: "+err.Error(), "")
	}
	rewind := func() bool {
		r.Body = io.NopCloser(bytes.NewReader(kept))
		return true
	}
	rewind()
	return bodyRead{w}, rewind, nil
}

// bodyRead answers a request that was read to its end. The router limits the time to
// read one; from here on that would end the request, as if its client had left.
type bodyRead struct{ http.ResponseWriter }

// SetReadDeadline does nothing.
func (bodyRead) SetReadDeadline(time.Time) error { return nil }

// Unwrap is for http.ResponseController.
func (w bodyRead) Unwrap() http.ResponseWriter { return w.ResponseWriter }

// unreadBody notes whether a body was begun. A body that was not is not closed,
// so that it can be sent elsewhere; the server closes it in the end.
type unreadBody struct {
	io.ReadCloser
	began bool
}

func (b *unreadBody) Read(p []byte) (int, error) {
	b.began = true
	return b.ReadCloser.Read(p)
}

func (b *unreadBody) Close() error {
	if !b.began {
		return nil
	}
	return b.ReadCloser.Close()
}
