package h2

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"golang.org/x/net/http2"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// Stream is one request and its response. One goroutine can read while another writes.
type Stream struct {
	conn  *Conn
	id    uint32
	batch uint64 // conn.batches when the stream was opened

	// The remaining fields are guarded by conn.mu.
	changed sync.Cond
	err     error // why the stream ended early
	onAbort func()

	head          Head    // the request or the final response; belongs to the caller once gotHead is set
	informational []*Head // unread 1xx responses
	gotHead       bool
	method        string // of the request; client side only
	body          receiveBuffer
	remaining     int64 // bytes that Content-Length still promises, or -1
	trailer       http1.Fields
	recvWindow    receiveWindow
	growth        int // bytes added to the initial receive window; server side only
	recvEnded     bool
	interrupted   bool
	headDeadline  time.Time
	readDeadline  time.Time

	sentHead     bool // the final response has been queued
	sendWindow   int64
	sendEnded    bool
	writeTimeout time.Duration
}

// Read reads the body. Data that arrived before a reset is returned before the error.
func (s *Stream) Read(p []byte) (int, error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	for !s.readable() {
		switch {
		case s.err != nil:
			return 0, s.err
		case s.interrupted:
			return 0, ErrInterrupted
		case !s.wait(s.readDeadline):
			return 0, os.ErrDeadlineExceeded
		}
	}
	n := s.body.read(p)
	s.growRecvWindow(n)
	s.consumed(n)
	if s.recvEnded && s.body.size == 0 {
		return n, io.EOF
	}
	return n, nil
}

// readable reports whether Read has a result. The last bytes of a request with a Content-Length are
// held back until the stream ends, so that a malformed request never looks complete.
func (s *Stream) readable() bool {
	return s.recvEnded || s.body.size > 0 && (s.remaining != 0 || s.conn.server == nil)
}

// Buffered returns the number of unread bytes, and whether they are all that is left of the body.
func (s *Stream) Buffered() (n int, complete bool) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.body.size, s.recvEnded
}

// Trailer returns the peer's trailer fields. They are complete once Read has returned io.EOF.
func (s *Stream) Trailer() http1.Fields {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	return s.trailer
}

// SetReadDeadline sets the deadline for pending and future calls to Read. Zero means none.
func (s *Stream) SetReadDeadline(t time.Time) { s.update(func() { s.readDeadline = t }) }

// InterruptReads sets whether Read fails with ErrInterrupted instead of waiting. No data is lost.
func (s *Stream) InterruptReads(on bool) { s.update(func() { s.interrupted = on }) }

// SetWriteTimeout sets how long a write can make no progress before the stream is aborted with
// os.ErrDeadlineExceeded. Zero means no limit.
func (s *Stream) SetWriteTimeout(d time.Duration) { s.update(func() { s.writeTimeout = d }) }

func (s *Stream) update(change func()) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	change()
	s.changed.Broadcast()
}

// WriteData queues body data as flow control permits. If end is set, it ends this side of the
// stream.
func (s *Stream) WriteData(p []byte, end bool) error {
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := s.writeError(); err != nil {
		return err
	}
	if len(p) == 0 && end {
		_ = c.framer.WriteData(s.id, true, nil)
	}
	for len(p) > 0 {
		if err := s.awaitTurn(); err != nil {
			return err
		}
		for len(p) > 0 && s.sendWindow > 0 && c.canSendData() {
			n := min(int64(len(p)), frameSize, s.sendWindow, c.sendWindow)
			_ = c.framer.WriteData(s.id, end && n == int64(len(p)), p[:n])
			p, s.sendWindow, c.sendWindow = p[n:], s.sendWindow-n, c.sendWindow-n
		}
	}
	if end {
		s.endSend()
	}
	return nil
}

// WriteLast queues the rest of the body and the trailer, and ends this side of the stream. Both can
// be empty.
func (s *Stream) WriteLast(p []byte, trailer http1.Fields) error {
	if err := s.WriteData(p, len(trailer) == 0); err != nil || len(trailer) == 0 {
		return err
	}
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if err := s.awaitHeaderSpace(); err != nil {
		return err
	}
	s.queueFields(trailer, http1.UnknownLength, true)
	return nil
}

func (s *Stream) awaitHeaderSpace() error {
	var deadline time.Time
	for s.writeError() == nil && s.conn.out.len() >= maxQueuedHeaders {
		s.waitToWrite(&deadline)
	}
	return s.writeError()
}

func (s *Stream) writeError() error {
	if s.err == nil && s.sendEnded {
		return errStreamClosed
	}
	return s.err
}

// waitToWrite is one step of a blocked write. The first step sets the deadline.
func (s *Stream) waitToWrite(deadline *time.Time) {
	if deadline.IsZero() && s.writeTimeout > 0 {
		*deadline = time.Now().Add(s.writeTimeout)
	}
	if s.conn.server == nil && s.recvEnded { // the server has responded and may never read the rest
		s.reset(http2.ErrCodeCancel, errStreamClosed)
	} else if !s.wait(*deadline) {
		s.reset(http2.ErrCodeCancel, os.ErrDeadlineExceeded)
	}
}

// wait blocks until the stream changes or the deadline passes. It returns false, without blocking,
// if the deadline has already passed.
func (s *Stream) wait(deadline time.Time) bool {
	if !deadline.IsZero() {
		remaining := time.Until(deadline)
		if remaining <= 0 {
			return false
		}
		defer time.AfterFunc(remaining, func() { s.update(func() {}) }).Stop()
	}
	s.changed.Wait()
	return true
}

// OnAbort arranges for fn to run in its own goroutine if the stream is or has been reset, or loses
// its connection. It replaces the previous function, and reports whether that one was still waiting.
func (s *Stream) OnAbort(fn func()) (replaced bool) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	replaced, s.onAbort = s.onAbort != nil, fn
	s.notifyAbort()
	return replaced
}

func (s *Stream) notifyAbort() {
	if s.err != nil && s.onAbort != nil {
		go s.onAbort()
		s.onAbort = nil
	}
}

// Abort resets the stream unless it is complete. Blocked reads and writes fail with cause. If cause
// is a ResetError, a server passes on the codes that gRPC maps to a status of their own.
func (s *Stream) Abort(cause error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.reset(s.resetCode(cause), cause)
}

// Close aborts the stream unless it is complete, and discards unread data.
func (s *Stream) Close() {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.reset(s.resetCode(nil), errStreamClosed)
	s.discardBody()
}

func (s *Stream) resetCode(cause error) http2.ErrCode {
	reset, _ := errors.AsType[ResetError](cause)
	switch code := http2.ErrCode(reset); {
	case s.conn.server == nil:
		return http2.ErrCodeCancel
	case s.sendEnded:
		return http2.ErrCodeNo // the response stays valid (RFC 9113, section 8.1)
	case code == http2.ErrCodeCancel, code == http2.ErrCodeEnhanceYourCalm, code == http2.ErrCodeInadequateSecurity:
		return code
	}
	return http2.ErrCodeInternal
}

func (s *Stream) discardBody() {
	s.consumed(s.body.size)
	s.body = receiveBuffer{}
	if s.growth > 0 {
		s.conn.server.growth -= s.growth
		s.growth = 0
	}
}

// reset sends RST_STREAM and aborts the stream, unless it is already closed.
func (s *Stream) reset(code http2.ErrCode, cause error) {
	if s.err == nil && !(s.sendEnded && s.recvEnded) {
		s.conn.queueReset(s.id, code)
		s.abort(cause)
	}
}

// abort closes an open stream without telling the peer.
func (s *Stream) abort(cause error) {
	s.err = cause
	s.conn.removeStream(s)
	s.changed.Broadcast()
	s.notifyAbort()
}

func (s *Stream) receiveData(data []byte, end bool) {
	s.body.write(data)
	if s.remaining > 0 {
		s.remaining -= int64(len(data))
	}
	if end {
		s.endReceive()
	}
	s.changed.Broadcast()
}

func (s *Stream) endReceive() {
	if s.remaining > 0 && s.conn.server != nil && s.sendEnded { // the client gave up after an early response
		s.abort(io.ErrUnexpectedEOF)
		return
	}
	if s.remaining > 0 {
		s.reset(http2.ErrCodeProtocol, ErrProtocol)
		return
	}
	if s.recvEnded = true; s.sendEnded {
		s.conn.removeStream(s)
	}
	s.changed.Broadcast()
}

func (s *Stream) endSend() {
	if s.sendEnded = true; s.recvEnded {
		s.conn.removeStream(s)
	}
}
