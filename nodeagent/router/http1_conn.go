package router

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/internal/util/rawio"
)

// clientConn is a connection from a client. It serves HTTP/1.1 itself and hands HTTP/2 off to
// http2Client.
type clientConn struct {
	frontend   *frontend
	tcp        *net.TCPConn
	conn       net.Conn        // tcp, or a TLS connection on top of it
	raw        syscall.RawConn // raw access to tcp
	socket     rawio.Socket    // faster reads and writes of tcp
	secure     bool
	serverName string         // TLS server name (SNI)
	address    netip.AddrPort // client address, from the PROXY protocol header if there is one
	peer       string         // address as a string, without the port

	http2           atomic.Pointer[h2.Conn] // nil for HTTP/1.1
	containerSubnet netip.Prefix            // valid if the connection comes from a container on this node

	in           http1.Reader
	x            *exchange     // current request
	userTimeout  time.Duration // TCP_USER_TIMEOUT of tcp; 0 means defaultIdleTimeout
	body         http1.Body    // body of the current request
	phase        readPhase     // part of the request being read
	phaseStart   time.Time
	readDeadline time.Time // read deadline currently set on tcp
	bodyBytes    int64     // bytes of the body read so far
	bodyUnread   bool      // the request body was not fully read

	mu             sync.Mutex  // guards expectContinue and orders the response after a 100 Continue
	expectContinue bool        // the client is waiting for 100 Continue
	readAborted    atomic.Bool // the rest of the body is no longer needed

	authenticated atomic.Bool // a request has used connection-based authentication

	idle       atomic.Bool // waiting for the next request, or for more of its body
	closeAfter bool        // close after the current response
	readErr    error       // error from the last tryRead
}

// readPhase identifies the part of a request being read, which determines the timeout.
type readPhase int

const (
	readingHead readPhase = iota
	readingBody
)

// serve handles requests until the connection is closed.
func (c *clientConn) serve() {
	defer recoverAndLog()
	c.socket.Init(c.tcp)
	if !c.handshake() {
		return
	}
	c.in.From = c
	for c.waitForRequest() && c.serveRequest() {
	}
	if c.http2.Load() == nil && (c.bodyUnread || len(c.in.Buffered()) > 0) {
		c.lingeringClose()
	}
	c.in.Release()
}

// recoverAndLog, when deferred, confines a panic to one connection or stream. It writes the stack
// trace to stderr, for the daemon to log.
func recoverAndLog() {
	if panicValue := recover(); panicValue != nil {
		_, _ = fmt.Fprintf(os.Stderr, "panic serving request: %v\n%s", panicValue, debug.Stack())
	}
}

// exchangePool reuses exchanges to avoid allocating for most requests.
var exchangePool = sync.Pool{New: func() any { return new(exchange) }}

// serveRequest handles one request and reports whether the connection can be kept alive.
func (c *clientConn) serveRequest() bool {
	if bytes.HasPrefix(c.in.Buffered(), []byte("PRI ")) {
		c.serveHTTP2(&batchConn{TCPConn: c.tcp, client: c, buffered: bytes.Clone(c.in.Buffered())})
		return false
	}
	x := exchangePool.Get().(*exchange)
	defer x.release()
	c.x, x.conn = x, c
	c.phase, c.phaseStart = readingHead, time.Now()
	err := c.in.ReadRequest(&x.Head)
	x.downstream, x.client, x.peer, x.secure, x.serverName, x.start = c, c.address.Addr(), c.peer, c.secure, c.serverName, c.phaseStart
	if err != nil {
		c.rejectRequest(x, err)
		return false
	}
	c.body, c.expectContinue, c.phase, c.bodyBytes = c.in.RequestBody(&x.Head), x.Continue, readingBody, 0
	if !c.body.Done() {
		x.body = &c.body
	}
	c.closeAfter = x.Close || c.frontend.draining.Load()
	err = c.frontend.server.handle(x)
	c.bodyUnread = !c.body.Done()
	return err == nil && !c.closeAfter && !c.bodyUnread && !c.readAborted.Load()
}

// release resets x and returns it to the pool, keeping its buffers.
func (x *exchange) release() {
	clear(x.Fields)
	message := x.rawRequest
	if cap(message) > 2*maxBufferedBody {
		message = nil
	}
	*x = exchange{Head: http1.Head{Fields: x.Fields[:0]}, rawRequest: message}
	exchangePool.Put(x)
}

// rejectRequest sends an error response for a request that was invalid or timed out.
func (c *clientConn) rejectRequest(x *exchange, err error) {
	var reqErr *http1.RequestError
	switch {
	case errors.As(err, &reqErr):
	case errors.Is(err, os.ErrDeadlineExceeded):
		reqErr = &http1.RequestError{Status: 408, Reason: "timed out reading the request"}
	default:
		return
	}
	c.closeAfter = true
	_ = c.writeResponse(x, textResponse(reqErr.Status, "Request rejected: "+reqErr.Reason+"."))
	c.bodyUnread = true
}

// waitForRequest blocks until the next request starts and reports whether the connection is still
// usable. No read buffer is held while it waits.
func (c *clientConn) waitForRequest() bool {
	if c.requestStarted() {
		return true
	}
	if now := time.Now(); c.readDeadline.Before(now.Add(idleTimeout - idleTimeout/16)) { // avoid resetting the deadline for every request
		c.setReadDeadline(now.Add(idleTimeout))
	}
	c.idle.Store(true)
	defer c.idle.Store(false)
	for c.waitForData() {
		if c.requestStarted() {
			return true
		}
	}
	return false
}

// requestStarted reports whether part of a request is buffered. It discards the empty lines that some
// clients send after a body (RFC 9112, section 2.2), so that they do not start the header timeout.
func (c *clientConn) requestStarted() bool {
	data := c.in.Buffered()
	for len(data) > 0 && (data[0] == '\r' || data[0] == '\n') {
		data = data[1:]
		c.in.Take(1)
	}
	return len(data) > 0
}

// waitForData releases the read buffer and blocks until data arrives. It reports whether the
// connection is still usable.
func (c *clientConn) waitForData() bool {
	c.in.Release()
	if c.conn != net.Conn(c.tcp) {
		var first [1]byte // the rest of the TLS record is then available without blocking
		n, err := c.conn.Read(first[:])
		copy(c.in.FreeSpace(), first[:n])
		c.in.Commit(n)
		return err == nil
	}
	err := c.raw.Read(c.tryRead)
	return err == nil && c.readErr == nil
}

// tryRead is a syscall.RawConn callback that does one non-blocking read. If no data is available,
// it releases the buffer and returns false to be called again.
func (c *clientConn) tryRead(fd uintptr) (done bool) {
	n, err := rawio.Receive(fd, c.in.FreeSpace())
	if errors.Is(err, unix.EAGAIN) {
		c.in.Release()
		return false
	}
	if err == nil && n == 0 {
		err = io.EOF
	}
	c.in.Commit(n)
	c.readErr = err
	return true
}

func (c *clientConn) setReadDeadline(deadline time.Time) {
	c.readDeadline = deadline
	_ = c.tcp.SetReadDeadline(deadline)
}

// Read reads the remainder of a request that did not arrive in a single read. To defend against
// slow clients (Slowloris), it enforces a deadline for the headers and the route's limits for the body.
func (c *clientConn) Read(p []byte) (int, error) {
	now := time.Now()
	if c.phase == readingHead {
		if deadline := c.phaseStart.Add(c.frontend.headerTimeout); c.readDeadline != deadline {
			c.setReadDeadline(deadline)
		}
		return c.conn.Read(p)
	}
	if err := c.sendContinue(); err != nil {
		return 0, err
	}
	if c.bodyBytes == 0 {
		c.phaseStart = now
	}
	deadline := c.x.bodyDeadline(c.phaseStart, now, c.bodyBytes)
	if c.readDeadline.After(deadline) || c.readDeadline.Before(deadline.Add(-c.x.idleTimeout()/60)) {
		c.setReadDeadline(deadline)
	}
	if c.readAborted.Load() { // the new deadline may have overwritten the one set by abortRead
		return 0, errClientClosed
	}
	c.idle.Store(true) // stalled uploads must not be able to exhaust the connection limit
	n, err := c.conn.Read(p)
	c.idle.Store(false)
	c.bodyBytes += int64(n)
	return n, err
}

// sendContinue sends 100 Continue if the client expects it and the response has not started.
func (c *clientConn) sendContinue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.expectContinue {
		return nil
	}
	c.expectContinue = false
	_, err := c.conn.Write([]byte("HTTP/1.1 100 Continue\r\n\r\n"))
	return err
}

// abortRead unblocks a pending read of the request body. The connection is closed after the current
// response.
func (c *clientConn) abortRead() {
	c.readAborted.Store(true)
	_ = c.tcp.SetReadDeadline(time.Unix(1, 0))
}

// watchDisconnect calls onDisconnect when the client closes the connection.
func (c *clientConn) watchDisconnect(reading bool, onDisconnect func()) (stop func()) {
	if reading {
		return func() {}
	}
	c.setReadDeadline(time.Time{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c.raw.Read(peerClosed) == nil {
			onDisconnect()
		}
	}()
	return func() {
		_ = c.tcp.SetReadDeadline(time.Unix(1, 0))
		<-done
		c.setReadDeadline(time.Time{})
	}
}

// lingeringClose half-closes the connection and discards further input, so that a client that is
// still sending can read the response. Closing immediately would reset the connection and could
// discard the response (RFC 9112, section 9.6).
func (c *clientConn) lingeringClose() {
	if tlsConn, ok := c.conn.(*tls.Conn); ok {
		_ = tlsConn.CloseWrite()
	}
	_ = c.tcp.CloseWrite()
	c.setReadDeadline(time.Now().Add(headerTimeout))
	_, _ = io.Copy(io.Discard, c.tcp)
}
