package h2

import (
	"io"
	"net"
	"os"
	"time"

	"golang.org/x/net/http2"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

const (
	// Receive windows for response bodies. The connection's window is far larger than those of its
	// streams together, so that unread responses do not stall other streams.
	clientStreamWindow = 256 << 10
	clientConnWindow   = 1 << 30

	maxInformational = 32 // unread 1xx responses per stream; further ones are dropped

	// resetBudget is the most streams that a client connection ever resets. Some servers take more for a
	// rapid reset attack and close the connection with all its streams: Netty after 200 in 30 seconds.
	// Every open stream counts, because it may still be canceled.
	resetBudget = 200
)

// NewClient returns the client side of conn. The caller must call Run.
func NewClient(conn net.Conn, idleTimeout time.Duration) *Conn {
	c := newConn(conn, 32<<10, idleTimeout)
	c.peerMaxStreams = 1
	_, _ = io.WriteString(&c.out, http2.ClientPreface)
	c.queueSettings(clientStreamWindow, clientConnWindow, http2.Setting{ID: http2.SettingEnablePush, Val: 0})
	return c
}

// Ready is closed when the server's limits are known. Until then, Open allows only one stream.
func (c *Conn) Ready() <-chan struct{} { return c.ready }

// Open queues a request head and returns its stream, which the caller must close. An exclusive
// stream has the connection to itself. Open never blocks: it returns nil if the connection is
// closing, full or congested. The first call succeeds if it precedes Run.
func (c *Conn) Open(h *Head, exclusive bool) *Stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.draining || len(c.streams) >= min(c.peerMaxStreams, resetBudget-c.resetsSent) || c.out.len() >= maxQueuedHeaders {
		return nil
	}
	if len(c.streams) > 0 && (exclusive || c.exclusive || !h.End && c.sendWindow <= 0) {
		return nil
	}
	c.lastID = (c.lastID + 1) | 1 // the next odd number
	c.exclusive, c.draining = exclusive, c.lastID == maxStreamID
	s := c.addStream(c.lastID)
	s.method = h.Method
	s.queueRequest(h)
	return s
}

// SetResponseDeadline sets the deadline for pending and future calls to ReadResponse. Zero means
// none.
func (s *Stream) SetResponseDeadline(t time.Time) { s.update(func() { s.headDeadline = t }) }

// ReadResponse returns the next response head: any 1xx responses, and then the final one.
func (s *Stream) ReadResponse() (*Head, error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	for {
		switch {
		case len(s.informational) > 0:
			h := s.informational[0]
			s.informational = s.informational[1:]
			return h, nil
		case s.gotHead:
			return &s.head, nil
		case s.err != nil:
			return nil, s.err
		case !s.wait(s.headDeadline):
			return nil, os.ErrDeadlineExceeded
		}
	}
}

func (s *Stream) receiveResponse(f *http2.MetaHeadersFrame) {
	var h Head
	switch {
	case tooLarge(f) || !h.parseResponse(f, s.method):
		s.reset(http2.ErrCodeProtocol, ErrProtocol)
	case h.Status >= 200:
		s.head, s.gotHead = h, true
		if http1.HasBody(h.Status, s.method) {
			s.remaining = h.Length
		}
		if h.End {
			s.endReceive()
		}
	case len(s.informational) < maxInformational:
		s.informational = append(s.informational, new(h))
	}
	s.changed.Broadcast()
}
