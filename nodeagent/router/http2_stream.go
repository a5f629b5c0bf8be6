package router

import (
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// http2Stream implements downstream for an HTTP/2 request, and is the request's body.
type http2Stream struct {
	stream *h2.Stream
	conn   *http2Client
	x      *exchange

	expectContinue bool // the client is waiting for 100 Continue
	bodyStart      time.Time
	bodyBytes      int64
	responding     atomic.Bool // the final response has started
}

// isGRPC reports whether the request is a gRPC call.
func (x *exchange) isGRPC() bool {
	return x.route != nil && x.route.protocol != swarm.SchemeHTTP && strings.HasPrefix(x.Fields.Get("Content-Type"), "application/grpc")
}

// Read reads the request body within the route's limits. They do not apply to gRPC, which has its
// own deadlines, or once the response has started, because a bidirectional stream may be idle.
func (s *http2Stream) Read(p []byte) (int, error) {
	if s.expectContinue {
		s.expectContinue = false
		_ = s.stream.WriteResponse(http.StatusContinue, nil, http1.UnknownLength, false) // the read reports a failure
	}
	if s.responding.Load() || s.x.isGRPC() {
		return s.stream.Read(p)
	}
	now := time.Now()
	if s.bodyBytes == 0 {
		s.bodyStart = now
	}
	s.stream.SetReadDeadline(s.x.bodyDeadline(s.bodyStart, now, s.bodyBytes))
	if s.responding.Load() { // the new deadline may have overwritten the one set by writeResponse
		s.stream.SetReadDeadline(time.Time{})
	}
	s.conn.addBusy(-1) // stalled uploads must not be able to exhaust the connection limit
	defer s.conn.addBusy(1)
	n, err := s.stream.Read(p)
	s.bodyBytes += int64(n)
	return n, err
}

func (s *http2Stream) abortRead() { s.stream.InterruptReads(true) }

func (s *http2Stream) watchDisconnect(_ bool, onDisconnect func()) (stop func()) {
	done := make(chan struct{})
	s.stream.OnAbort(func() {
		defer close(done)
		onDisconnect()
	})
	return func() {
		if !s.stream.OnAbort(nil) {
			<-done
		}
	}
}

func (s *http2Stream) writeInformational(h *http1.Head) error {
	return s.stream.WriteResponse(h.Status, h.Fields, http1.UnknownLength, false)
}

// writeResponse sends a response without a body as a single HEADERS frame. gRPC depends on this for
// its trailers-only responses.
func (s *http2Stream) writeResponse(x *exchange, resp *response) error {
	if resp.Status == http.StatusSwitchingProtocols {
		return errors.New("the replica switched protocols, which HTTP/2 does not support")
	}
	if x.streaming {
		s.responding.Store(true)
		s.stream.SetReadDeadline(time.Time{})
	}
	if !resp.Fields.Has("Date") && !x.isGRPC() { // RFC 9110, section 6.6.1; gRPC would show it as metadata
		resp.Fields.Add("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	s.stream.SetWriteTimeout(x.idleTimeout())
	s.conn.allowStall(x.idleTimeout())
	if resp.Status == http.StatusNoContent {
		resp.Length = http1.UnknownLength
	}
	end := resp.body == nil || !http1.HasBody(resp.Status, x.Method)
	if err := s.stream.WriteResponse(resp.Status, resp.Fields, resp.Length, end); err != nil || end {
		return err
	}
	return s.copyBody(x, resp)
}

func (s *http2Stream) copyBody(x *exchange, resp *response) error {
	b := bufferPool.Get().(*buffer)
	defer bufferPool.Put(b)
	body, _ := resp.body.(*http1.Body)
	for {
		n, err := resp.body.Read(b[:])
		x.sent += int64(n)
		if errors.Is(err, io.EOF) || body != nil && body.Done() {
			return s.stream.WriteLast(b[:n], resp.trailer())
		}
		if err := errors.Join(s.stream.WriteData(b[:n], false), err); err != nil {
			return err
		}
	}
}
