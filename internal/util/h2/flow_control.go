package h2

import (
	"slices"
	"time"

	"golang.org/x/net/http2"
)

// receiveWindow is the flow control window that the peer has for a stream or a connection.
type receiveWindow struct {
	available int // bytes that the peer may still send
	owed      int // bytes consumed but not yet announced in a WINDOW_UPDATE
}

// take reports whether the peer was allowed to send n more bytes.
func (w *receiveWindow) take(n int) bool {
	w.available -= n
	return w.available >= 0
}

// refund returns n bytes to the window of a stream, or of the connection if id is 0. It collects
// small amounts unless the peer is running short.
func (c *Conn) refund(id uint32, w *receiveWindow, n int) {
	const maxOwed = 256 << 10
	if w.owed += n; w.owed > 0 && w.owed >= min(maxOwed, w.available/4) {
		_ = c.framer.WriteWindowUpdate(id, uint32(w.owed))
		w.available, w.owed = w.available+w.owed, 0
	}
}

// consumed lets the peer send n more bytes.
func (s *Stream) consumed(n int) {
	s.conn.refund(0, &s.conn.recvWindow, n)
	if !s.recvEnded && s.err == nil {
		s.conn.refund(s.id, &s.recvWindow, n)
	}
}

// growRecvWindow enlarges the window of a request body of which n bytes have been read. The window
// can quadruple per round trip, which outpaces TCP slow start. Streams of small messages do not grow.
func (s *Stream) growRecvWindow(n int) {
	if srv := s.conn.server; srv != nil && n >= frameSize/4 && !s.recvEnded {
		extra := min(3*n, maxStreamGrowth-s.growth, maxConnGrowth-srv.growth)
		s.growth, srv.growth, s.recvWindow.owed = s.growth+extra, srv.growth+extra, s.recvWindow.owed+extra
	}
}

func (c *Conn) handleWindowUpdate(f *http2.WindowUpdateFrame) error {
	if f.StreamID == 0 {
		if c.sendWindow += int64(f.Increment); c.sendWindow > maxWindow {
			return errConnFlowControl
		}
		c.wakeSender()
		return nil
	}
	s, err := c.lookup(f.StreamID)
	if s != nil && !s.growSendWindow(int64(f.Increment)) {
		s.reset(http2.ErrCodeFlowControl, ErrProtocol)
	}
	return err
}

// setPeerWindow applies SETTINGS_INITIAL_WINDOW_SIZE, which can make windows negative.
func (c *Conn) setPeerWindow(size int64) error {
	for _, s := range c.streams {
		if !s.growSendWindow(size - c.peerWindow) {
			return errConnFlowControl
		}
	}
	c.peerWindow = size
	return nil
}

func (s *Stream) growSendWindow(n int64) (valid bool) {
	if s.sendWindow <= 0 {
		s.changed.Broadcast()
	}
	s.sendWindow += n
	return s.sendWindow <= maxWindow
}

func (c *Conn) canSendData() bool { return c.sendWindow > 0 && c.out.len() < maxQueuedData }

func (c *Conn) wakeSender() {
	if len(c.senders) > 0 && c.canSendData() {
		c.senders[0].changed.Broadcast()
	}
}

// awaitTurn blocks until s may queue data. Streams take turns, so that a large body cannot starve
// the others. A stream whose own window is closed does not hold up the queue.
func (s *Stream) awaitTurn() error {
	c := s.conn
	defer s.setQueued(false)
	var deadline time.Time
	for s.writeError() == nil {
		if s.sendWindow > 0 && c.canSendData() && (len(c.senders) == 0 || c.senders[0] == s) {
			break
		}
		s.setQueued(s.sendWindow > 0)
		s.waitToWrite(&deadline)
	}
	return s.writeError()
}

// setQueued adds s to the connection's senders or removes it.
func (s *Stream) setQueued(queued bool) {
	c := s.conn
	if i := slices.Index(c.senders, s); i < 0 && queued {
		c.senders = append(c.senders, s)
	} else if i >= 0 && !queued {
		c.senders = slices.Delete(c.senders, i, i+1)
		c.wakeSender()
	}
}
