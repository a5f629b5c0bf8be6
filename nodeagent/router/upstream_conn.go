package router

import (
	"errors"
	"io"
	"math"
	"net"
	"os"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/internal/util/rawio"
)

// upstreamConn is an HTTP/1.1 connection to a replica. It carries one request at a time.
type upstreamConn struct {
	*net.TCPConn
	socket        rawio.Socket
	stream        io.ReadWriteCloser // the upstreamConn itself, or a TLS connection on top of it
	peeking       bool               // reads time out immediately
	key           connKey
	replica       *replica
	in            http1.Reader
	head          http1.Head // response head
	body          http1.Body // response body
	resp          response
	lastUsed      int64  // when the last response completed, in Unix nanoseconds
	written       uint64 // total bytes written
	requestOffset uint64 // value of written when the current request started
	readDeadline  int64  // current read deadline, in Unix nanoseconds
	watched       bool   // closeWhenUnreachable is running

	// State of the current request.
	x            *exchange
	awaitingHead bool        // the response head has not arrived yet
	headDeadline int64       // deadline for the response head, in Unix nanoseconds
	upload       *bodyUpload // nil unless streaming of the request body has started
	stopWatch    func()      // stops watching for a client disconnect; may be nil
	aborted      atomic.Bool // reads are canceled, usually because the client disconnected
}

const (
	noDeadline = math.MaxInt64

	upstreamDeadTimeout = 5 * time.Second // how long sent data can go unacknowledged

	// disconnectWatchDelay is how long to wait for the upstream's response before starting to watch
	// for a client disconnect. Watching has a cost, which most requests avoid by finishing sooner.
	disconnectWatchDelay = time.Second
)

// Errors from a round trip. They occur before any of the final response is sent to the client.
var (
	errUpstreamTimeout    = errors.New("timed out waiting for the replica")
	errUnrequestedUpgrade = errors.New("the replica switched protocols without an upgrade request")
	errClientGone         = errors.New("client closed the connection")
)

// connLostError reports that the connection was lost after a request was sent and before a response
// arrived.
type connLostError struct {
	cause       error
	unprocessed bool // the replica provably did not process the request
}

func (e *connLostError) Error() string {
	return "the replica closed the connection without a response: " + e.cause.Error()
}
func (e *connLostError) Unwrap() error { return e.cause }

// newConn opens an HTTP/1.1 connection to r.
func (r *replica) newConn(rt *route, key connKey) (*upstreamConn, error) {
	tcp, err := r.dial(rt)
	if err != nil {
		return nil, err
	}
	uc := &upstreamConn{TCPConn: tcp, replica: r, key: key, readDeadline: noDeadline}
	uc.socket.Init(tcp)
	uc.stream = uc
	if key.tls {
		if uc.stream, err = startTLS(uc, rt, key.serverName, "http/1.1"); err != nil {
			return nil, err
		}
	}
	uc.in.From = uc.stream
	return uc, nil
}

// hasUnreadData reports whether data that follows the response is buffered. It would be taken for
// the response to the next request.
func (uc *upstreamConn) hasUnreadData() bool {
	if buffered := len(uc.in.Buffered()) > 0; buffered || !uc.key.tls {
		return buffered
	}
	uc.peeking = true
	_, err := uc.stream.Read(make([]byte, 1))
	uc.peeking = false
	return !errors.Is(err, os.ErrDeadlineExceeded)
}

// alive reports whether an idle connection is still open and has no unexpected data to read.
func (uc *upstreamConn) alive() (alive bool) {
	raw, err := uc.SyscallConn()
	if err != nil {
		return false
	}
	var one [1]byte
	err = raw.Control(func(fd uintptr) {
		_, _, err := unix.Recvfrom(int(fd), one[:], unix.MSG_PEEK|unix.MSG_DONTWAIT)
		alive = err == unix.EAGAIN
	})
	return alive && err == nil
}

// roundTrip sends the request and reads the response head. The caller must call finish afterwards,
// even on error.
func (uc *upstreamConn) roundTrip(x *exchange) error {
	now := time.Now()
	uc.x, uc.awaitingHead, uc.headDeadline = x, true, x.responseDeadline(now)
	if wake := min(now.Add(disconnectWatchDelay).UnixNano(), uc.headDeadline); uc.readDeadline > wake || uc.readDeadline < now.Add(disconnectWatchDelay/2).UnixNano() {
		uc.wakeAt(wake) // consecutive requests share one deadline
	}
	if err := uc.writeRequest(); err != nil {
		return uc.classifyError(err)
	}
	if x.streaming && !x.Continue {
		uc.startUpload()
	}
	for {
		if err := uc.in.ReadResponse(&uc.head); err != nil {
			return uc.classifyError(err)
		}
		switch {
		case uc.head.Status == 100:
			if x.streaming && uc.upload == nil {
				uc.startUpload()
			}
		case uc.head.Status < 200 && uc.head.Status != 101:
			if x.downstream.writeInformational(&uc.head) != nil {
				return errClientGone
			}
		case uc.head.Status == 408 && uc.upload == nil && uc.requestUnacked(): // some servers announce an idle timeout this way
			return &connLostError{cause: io.EOF, unprocessed: true}
		case uc.head.Status == 101 && x.Upgrade == "":
			return errUnrequestedUpgrade
		default:
			uc.awaitingHead, uc.headDeadline = false, noDeadline
			uc.body = uc.in.ResponseBody(&uc.head, x.Method)
			return nil
		}
	}
}

// writeRequest writes the request head and the buffered body, if any.
func (uc *upstreamConn) writeRequest() error {
	uc.requestOffset = uc.written
	if uc.key.tls || uc.x.streaming || uc.lastUsed == 0 { // on a new connection, the replica may have spoken first
		_, err := uc.stream.Write(uc.x.rawRequest)
		return err
	}
	n, err := uc.socket.WriteRequest(uc.x.rawRequest)
	uc.written += uint64(n)
	return err
}

// Read reads from the upstream. An expired read deadline is an error only if handleReadTimeout
// returns one.
func (uc *upstreamConn) Read(p []byte) (int, error) {
	if uc.peeking {
		return 0, os.ErrDeadlineExceeded
	}
	for {
		n, err := uc.socket.Read(p)
		if n > 0 || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if err := uc.handleReadTimeout(); err != nil {
			return 0, err
		}
	}
}

// wakeAt sets the read deadline, in Unix nanoseconds. When the deadline expires, a blocked read
// calls handleReadTimeout.
func (uc *upstreamConn) wakeAt(deadline int64) {
	uc.readDeadline = deadline
	if deadline == noDeadline {
		_ = uc.SetReadDeadline(time.Time{})
	} else {
		_ = uc.SetReadDeadline(time.Unix(0, deadline))
	}
}

// Write writes to the upstream and counts the bytes written.
func (uc *upstreamConn) Write(p []byte) (int, error) {
	n, err := uc.socket.Write(p)
	uc.written += uint64(n)
	return n, err
}

// handleReadTimeout is called when the read deadline expires. It returns an error if the request
// has timed out or was aborted, and otherwise sets the next deadline.
func (uc *upstreamConn) handleReadTimeout() error {
	now := time.Now()
	uploading := uc.upload != nil && !uc.upload.finished()
	if uc.awaitingHead && uc.upload != nil && !uploading {
		uc.headDeadline = uc.x.responseDeadline(uc.upload.ended)
	}
	switch {
	case uc.aborted.Load():
		return errClientGone
	case uploading: // the response timeout starts when the upload ends
		if uc.awaitingHead {
			uc.headDeadline = uc.x.responseDeadline(now)
		}
	case now.UnixNano() >= uc.headDeadline:
		return errUpstreamTimeout
	case uc.awaitingHead && uc.x.streaming && uc.upload == nil:
		uc.startUpload() // no 100 Continue; older servers just wait for the body
	case uc.stopWatch == nil:
		uc.stopWatch = uc.x.downstream.watchDisconnect(false, uc.abort)
	}
	next := uc.headDeadline
	if uc.stopWatch == nil {
		next = min(next, now.Add(disconnectWatchDelay).UnixNano())
	}
	uc.wakeAt(next)
	if uc.aborted.Load() { // the new deadline may have overwritten the one set by abort
		return errClientGone
	}
	return nil
}

// abort cancels pending and future reads.
func (uc *upstreamConn) abort() {
	uc.aborted.Store(true)
	_ = uc.SetReadDeadline(time.Unix(1, 0))
}

// bodyUpload tracks the goroutine that streams a request body to a replica.
type bodyUpload struct {
	done  chan struct{} // closed when the upload ends; the other fields are valid afterwards
	ended time.Time
	err   error
}

func (s *bodyUpload) finished() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// allowSlowReader lets the replica leave data unread for the route's idle timeout.
func (uc *upstreamConn) allowSlowReader() {
	setUserTimeout(uc, uc.x.idleTimeout())
	if !uc.watched {
		uc.watched = true
		closeWhenUnreachable(uc.TCPConn)
	}
}

// startUpload streams the request body in a new goroutine, so that the response can be read
// concurrently.
func (uc *upstreamConn) startUpload() {
	uc.allowSlowReader()
	s := &bodyUpload{done: make(chan struct{})}
	uc.upload, uc.x.bodyConsumed = s, true
	go func() {
		s.err = uc.x.streamBody(uc.stream)
		if s.err != nil && !errors.Is(s.err, errUpstreamWrite) {
			defer uc.abort() // a truncated request will get no response
		}
		s.ended = time.Now()
		close(s.done)
	}()
}

// classifyError returns the reason for a failed round trip. If the connection was lost, the error
// also records whether the replica might have processed the request.
func (uc *upstreamConn) classifyError(err error) error {
	if s := uc.upload; s != nil && s.finished() && s.err != nil && !errors.Is(s.err, errUpstreamWrite) {
		return s.err
	}
	if errors.Is(err, errClientGone) || errors.Is(err, errUpstreamTimeout) || errors.Is(err, http1.ErrMalformed) || errors.Is(err, http1.ErrHeaderTooLarge) {
		return err
	}
	if uc.upload != nil {
		return &connLostError{cause: err}
	}
	// The kernel reports EPIPE for a reset that follows a FIN.
	closed := errors.Is(err, io.EOF) || errors.Is(err, unix.EPIPE)
	return &connLostError{cause: err, unprocessed: uc.written == uc.requestOffset || closed && uc.requestUnacked()}
}

// requestUnacked reports whether the replica's kernel has not acknowledged any byte of the request.
// A FIN or a data segment acknowledges everything received before it, so after one of those, this
// proves that the replica sent it before the request arrived. After a reset or a timeout it proves
// nothing, because an acknowledgment may have been delayed or lost.
func (uc *upstreamConn) requestUnacked() bool {
	info := tcpInfo(uc)
	return info != nil && info.Bytes_acked <= uc.requestOffset+1 // the SYN counts as one byte
}

func (uc *upstreamConn) trailer() http1.Fields { return uc.body.Trailer }

func (uc *upstreamConn) hijack() (io.ReadWriteCloser, []byte) {
	uc.stopWatching()
	uc.wakeAt(noDeadline)
	uc.allowSlowReader()
	if uc.key.tls {
		return uc.stream, uc.in.Take(http1.MaxHeaderBytes)
	}
	return uc.TCPConn, uc.in.Take(http1.MaxHeaderBytes)
}

// finish returns the connection to the pool if both the request and the response completed, and
// closes it otherwise.
func (uc *upstreamConn) finish(delivered bool) {
	uc.stopWatching()
	reusable := delivered && uc.body.Done() && !uc.head.Close && !uc.head.HTTP10 && !uc.aborted.Load() && uc.head.Status != 101
	if uc.x.streaming {
		reusable = uc.finishUpload(delivered) && reusable
	}
	reusable = reusable && !uc.hasUnreadData()
	uc.x = nil
	uc.in.Release()
	if !reusable {
		_ = uc.Close()
		return
	}
	uc.lastUsed = time.Now().UnixNano()
	uc.replica.conns.put(uc)
}

func (uc *upstreamConn) stopWatching() {
	if uc.stopWatch != nil {
		uc.stopWatch()
		uc.stopWatch = nil
	}
}

// finishUpload ends the body upload and reports whether the whole body was sent. It waits only
// briefly, because a replica that responds early may never read the rest of the body.
func (uc *upstreamConn) finishUpload(delivered bool) (complete bool) {
	if uc.upload == nil {
		return false
	}
	s := uc.upload
	uc.upload = nil
	if delivered {
		select {
		case <-s.done:
			setUserTimeout(uc, upstreamDeadTimeout)
			return s.err == nil
		case <-time.After(replicaPollInterval):
		}
	}
	_ = uc.Close()
	uc.x.downstream.abortRead()
	<-s.done
	return false
}
