package router

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/internal/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// openHTTP2 starts the server for connections of HTTP/2. net/http knows that protocol well;
// it gets a connection once the client has chosen it.
func (f *front) openHTTP2() {
	f.passed = &passed{connections: make(chan net.Conn), closed: make(chan struct{})}
	f.http2 = &http.Server{
		Handler:           http.HandlerFunc(f.serveHTTP2),
		ReadHeaderTimeout: headTime,
		IdleTimeout:       idleTime,
		MaxHeaderBytes:    http1.MaxHead,
		ErrorLog:          log.New(io.Discard, "", 0),
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: 250, SendPingTimeout: clientSilence, PingTimeout: clientSilence, WriteByteTimeout: clientSilence},
		ConnContext:       withClient,
		ConnState:         noteState,
	}
	f.http2.Protocols.SetHTTP2(true)
	f.http2.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = f.http2.Serve(f.passed) }()
}

// passed is a listener for connections that were accepted somewhere else.
type passed struct {
	connections chan net.Conn
	once        sync.Once
	closed      chan struct{}
}

func (p *passed) Accept() (net.Conn, error) {
	select {
	case c := <-p.connections:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *passed) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *passed) Addr() net.Addr { return &net.TCPAddr{} }

// passToHTTP2 gives the connection away, and returns once it has ended: until then it counts
// as any other, and is closed when room is needed.
func (c *connection) passToHTTP2(conn net.Conn) {
	_ = c.tcp.SetDeadline(time.Time{})
	c.over = make(chan struct{})
	select {
	case c.front.passed.connections <- conn:
		c.passed = true
		<-c.over
	case <-c.front.passed.closed:
	}
}

type clientOf struct{}

func withClient(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientOf{}, behind(c))
}

func behind(c net.Conn) *connection {
	if secure, is := c.(*tls.Conn); is {
		c = secure.NetConn()
	}
	return c.(*wire).client
}

// noteState notes whether a connection waits for a request, and its end.
func noteState(conn net.Conn, state http.ConnState) {
	c := behind(conn)
	c.waits.Store(state == http.StateIdle)
	if state == http.StateClosed {
		close(c.over)
	}
}

// upload is the body of a request. Its client may not take ever longer, until it gets an
// answer: then both ends may be silent, as by a websocket.
type upload struct {
	io.ReadCloser
	x            *exchange
	front        *front
	control      *http.ResponseController
	began, until time.Time
	heard        int64       // bytes
	unlimited    atomic.Bool // it may be silent
}

func (u *upload) Read(p []byte) (int, error) {
	if u.heard == 0 && u.x.isCall() {
		u.unlimited.Store(true)
	}
	if !u.unlimited.Load() {
		u.limit(time.Now())
	}
	n, err := u.ReadCloser.Read(p)
	u.heard += int64(n)
	return n, err
}

// limit sets until when more has to come.
func (u *upload) limit(now time.Time) {
	if u.heard == 0 {
		u.began = now
	}
	limit := u.front.limitOfBody(u.began, now, u.heard)
	if !u.until.Before(limit.Add(-u.front.silence / 60)) {
		return
	}
	u.until = limit
	_ = u.control.SetReadDeadline(limit) // HTTP/2 can
	if u.unlimited.Load() {              // before the line above, which undid it
		_ = u.control.SetReadDeadline(time.Time{})
	}
}

// unlimit lets the client be silent from now on.
func (u *upload) unlimit() {
	if u != nil {
		u.unlimited.Store(true)
		_ = u.control.SetReadDeadline(time.Time{})
	}
}

// isCall tells the requests of gRPC: client and service agree between themselves how long
// they wait for each other.
func (x *exchange) isCall() bool {
	return x.route.protocol != swarm.SchemeHTTP && strings.HasPrefix(x.Fields.Get("Content-Type"), "application/grpc")
}

// stream is a request of HTTP/2.
type stream struct {
	w      http.ResponseWriter
	q      *http.Request
	upload *upload // nil without a body
}

func (f *front) serveHTTP2(w http.ResponseWriter, q *http.Request) {
	defer giveUp()
	c := q.Context().Value(clientOf{}).(*connection)
	x := exchanges.Get().(*exchange)
	defer x.recycle()
	from := &stream{w: w, q: q}
	x.from, x.client, x.peer, x.secure, x.opened, x.began = from, c.address.Addr(), c.peer, c.secure, c.opened, time.Now()
	x.Method, x.Target, x.Host, x.Length = q.Method, q.RequestURI, q.Host, q.ContentLength
	if q.Body != nil && q.Body != http.NoBody {
		from.upload = &upload{ReadCloser: q.Body, x: x, front: f, control: http.NewResponseController(w)}
		x.body = from.upload
	}
	for name, values := range q.Header {
		if http1.IsFraming(name) {
			continue
		}
		for _, value := range values {
			x.Fields.Add(name, value)
		}
	}
	x.Trailers = http1.HasToken(q.Header.Get("Te"), "trailers")
	var err error
	if http1.CheckRequest(x.Method, x.Target, x.Host) != nil { // an HTTP/1.1 replica could take it for two requests
		err = x.from.answer(x, page(400, "The request is malformed."))
	} else {
		err = f.server.respond(x)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // the client is told that the answer is not whole
	}
}

// giveUp ends a request that the program made a mistake with.
func giveUp() {
	fault := recover()
	if fault == nil {
		return
	}
	if fault != http.ErrAbortHandler { //nolint:errorlint // it is no error but what was thrown
		complain(fault)
	}
	panic(http.ErrAbortHandler)
}

func (s *stream) tell(h *http1.Head) error {
	header := s.w.Header()
	addTo(header, h.Fields, "")
	s.w.WriteHeader(h.Status)
	clear(header)
	return nil
}

func (s *stream) interrupt() { _ = s.q.Body.Close() }

func (s *stream) watch(_ bool, left func()) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(s.q.Context(), func() {
		defer close(done)
		left()
	})
	return func() {
		if !cancel() {
			<-done
		}
	}
}

func (s *stream) answer(x *exchange, a *answer) error {
	if a.Status == 101 {
		return errors.New("the replica changed the protocol, which HTTP/2 does not know")
	}
	header := s.w.Header()
	header["Content-Type"] = nil // else net/http guesses one
	addTo(header, a.Fields, "")
	hasBody := http1.HasBody(a.Status, x.Method)
	if a.Length >= 0 && (hasBody || a.Status != 204) {
		header["Content-Length"] = []string{strconv.FormatInt(a.Length, 10)}
	}
	s.w.WriteHeader(a.Status)
	s.upload.unlimit()
	if !hasBody || a.body == nil {
		return nil
	}
	if err := s.copy(x, a); err != nil {
		return err
	}
	addTo(header, a.lastFields(), http.TrailerPrefix)
	return nil
}

func (s *stream) copy(x *exchange, a *answer) error {
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)
	from, _ := a.body.(*http1.Body)
	flusher, _ := s.w.(http.Flusher)
	if a.mayWait() {
		flusher.Flush()
	}
	for {
		n, err := a.body.Read(b[:])
		x.sent += int64(n)
		if _, err := s.w.Write(b[:n]); n > 0 && err != nil {
			return err
		}
		if errors.Is(err, io.EOF) || from != nil && from.Done() {
			return nil
		}
		if err != nil {
			return err
		}
		if a.Length < 0 || a.mayWait() {
			flusher.Flush()
		}
	}
}
