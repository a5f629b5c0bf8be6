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

	"github.com/gitswarm/gitswarm/internal/http1"
)

// connection is a client's, by which requests of HTTP/1.1 come.
type connection struct {
	front   *front
	tcp     *net.TCPConn
	conn    net.Conn        // tcp, or TLS above it
	raw     syscall.RawConn // of tcp
	secure  bool
	opened  string         // host name that it was opened for, by TLS
	address netip.AddrPort // of the client, also behind a balancer with the PROXY protocol
	peer    string         // the same without port, as text

	in     http1.Input
	body   http1.Body // of the request
	phase  phase      // what is read
	began  time.Time  // that phase
	until  time.Time  // when reading fails
	heard  int64      // bytes of the body
	unread bool       // a part of the body never was

	mu          sync.Mutex  // guards expects, and orders answers after a 100
	expects     bool        // the client waits for 100 before it sends the body
	interrupted atomic.Bool // the body is not wanted any more

	waits  atomic.Bool   // for the next request
	ends   bool          // after this answer
	passed bool          // somebody else closes it
	over   chan struct{} // closed once it was; nil unless passed
	fault  error         // of receive
}

// phase is a part of a request.
type phase int

const (
	readsHead phase = iota
	readsBody
)

// serve answers requests until the connection ends.
func (c *connection) serve() {
	defer func() {
		if fault := recover(); fault != nil { // a mistake in one request costs one connection
			complain(fault)
		}
	}()
	if !c.greet() {
		return
	}
	c.in.From = c
	for c.wait() && c.next() {
	}
	if !c.passed && (c.unread || len(c.in.Buffered()) > 0) {
		c.linger()
	}
	c.in.Rest()
}

// complain writes down a mistake of the program's, for its daemon.
func complain(fault any) {
	_, _ = fmt.Fprintf(os.Stderr, "a request was given up: %v\n%s", fault, debug.Stack())
}

// exchanges are used again: most requests then need no memory of their own.
var exchanges = sync.Pool{New: func() any { return new(exchange) }}

// next answers one request, and reports whether another may follow.
func (c *connection) next() bool {
	if bytes.HasPrefix(c.in.Buffered(), []byte("PRI ")) {
		c.passToHTTP2(&wire{TCPConn: c.tcp, client: c, said: bytes.Clone(c.in.Buffered())})
		return false
	}
	x := exchanges.Get().(*exchange)
	defer x.recycle()
	c.phase, c.began = readsHead, time.Now()
	err := c.in.ReadRequest(&x.Head)
	x.from, x.client, x.peer, x.secure, x.opened, x.began = c, c.address.Addr(), c.peer, c.secure, c.opened, c.began
	if err != nil {
		c.refuse(x, err)
		return false
	}
	c.body, c.expects, c.phase, c.heard = c.in.BodyOf(&x.Head), x.Continue, readsBody, 0
	if !c.body.Done() {
		x.body = &c.body
	}
	c.ends = x.Close || c.front.leaving.Load()
	err = c.front.server.respond(x)
	c.unread = !c.body.Done()
	return err == nil && !c.ends && !c.unread && !c.interrupted.Load()
}

// recycle keeps the memory of a request for the next one.
func (x *exchange) recycle() {
	clear(x.Fields)
	message := x.message
	if cap(message) > 2*smallBody {
		message = nil
	}
	*x = exchange{Head: http1.Head{Fields: x.Fields[:0]}, message: message}
	exchanges.Put(x)
}

// refuse answers what was no request.
func (c *connection) refuse(x *exchange, err error) {
	var refused *http1.Refused
	switch {
	case errors.As(err, &refused):
	case errors.Is(err, os.ErrDeadlineExceeded):
		refused = &http1.Refused{Status: 408, Reason: "the request took too long"}
	default:
		return
	}
	c.ends = true
	_ = c.answer(x, page(refused.Status, "Not answered: "+refused.Reason+"."))
	c.unread = true
}

// wait returns once the next request has begun. It holds no memory until then.
func (c *connection) wait() bool {
	if len(c.in.Buffered()) > 0 {
		return true
	}
	c.in.Rest()
	if now := time.Now(); c.until.Before(now.Add(idleTime - idleTime/16)) { // set once for many requests
		c.readUntil(now.Add(idleTime))
	}
	c.waits.Store(true)
	defer c.waits.Store(false)
	if c.conn != net.Conn(c.tcp) {
		var first [1]byte // the rest of a TLS record follows without waiting
		n, err := c.conn.Read(first[:])
		copy(c.in.Room(), first[:n])
		c.in.Filled(n)
		return err == nil
	}
	err := c.raw.Read(c.receive)
	return err == nil && c.fault == nil
}

// receive reads what there is. Without anything it reports that it has to be called again.
func (c *connection) receive(fd uintptr) (done bool) {
	n, err := unix.Read(int(fd), c.in.Room())
	for errors.Is(err, unix.EINTR) {
		n, err = unix.Read(int(fd), c.in.Room())
	}
	if errors.Is(err, unix.EAGAIN) {
		c.in.Rest()
		return false
	}
	if err == nil && n == 0 {
		err = io.EOF
	}
	c.in.Filled(max(0, n))
	c.fault = err
	return true
}

func (c *connection) readUntil(at time.Time) {
	c.until = at
	_ = c.tcp.SetReadDeadline(at)
}

// slowest is how many bytes of a body have to come in a second, once clientSilence is over.
const slowest = 500

// Read reads the rest of a request that did not come at once. A client has to be done in
// time with the head, and may not take ever longer with the body.
func (c *connection) Read(p []byte) (int, error) {
	now := time.Now()
	if c.phase == readsHead {
		if limit := c.began.Add(c.front.headTime); c.until != limit {
			c.readUntil(limit)
		}
		return c.conn.Read(p)
	}
	if err := c.sayContinue(); err != nil {
		return 0, err
	}
	if c.heard == 0 {
		c.began = now
	}
	limit := c.front.limitOfBody(c.began, now, c.heard)
	if c.until.After(limit) || c.until.Before(limit.Add(-c.front.silence/60)) {
		c.readUntil(limit)
	}
	if c.interrupted.Load() { // before the line above, which undid it
		return 0, errHungUp
	}
	n, err := c.conn.Read(p)
	c.heard += int64(n)
	return n, err
}

// limitOfBody is until when more of a body has to come.
func (f *front) limitOfBody(began, now time.Time, heard int64) time.Time {
	limit := began.Add(f.silence + time.Duration(heard/slowest)*time.Second)
	if soon := now.Add(f.silence); soon.Before(limit) {
		return soon
	}
	return limit
}

// sayContinue asks for the body, if the client waits for that and has no answer yet.
func (c *connection) sayContinue() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.expects {
		return nil
	}
	c.expects = false
	_, err := c.conn.Write([]byte("HTTP/1.1 100 Continue\r\n\r\n"))
	return err
}

// interrupt ends a read of the body. The connection ends with this answer.
func (c *connection) interrupt() {
	c.interrupted.Store(true)
	_ = c.tcp.SetReadDeadline(time.Unix(1, 0))
}

// watch calls left once the client has hung up.
func (c *connection) watch(reading bool, left func()) (stop func()) {
	if reading {
		return func() {}
	}
	c.readUntil(time.Time{})
	done := make(chan struct{})
	go func() {
		defer close(done)
		if c.raw.Read(hungUp) == nil {
			left()
		}
	}()
	return func() {
		_ = c.tcp.SetReadDeadline(time.Unix(1, 0))
		<-done
		c.readUntil(time.Time{})
	}
}

// linger lets a client that still sends read its answer: closing at once would have the
// kernel take it back (RFC 9112, section 9.6).
func (c *connection) linger() {
	if secure, is := c.conn.(*tls.Conn); is {
		_ = secure.CloseWrite()
	}
	_ = c.tcp.CloseWrite()
	c.readUntil(time.Now().Add(headTime))
	_, _ = io.Copy(io.Discard, c.tcp)
}
