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

// startHTTP2 starts the net/http server that handles HTTP/2. Connections are handed to it after the
// client has selected HTTP/2.
func (f *frontend) startHTTP2() {
	f.http2Listener = &handoffListener{connections: make(chan net.Conn), closed: make(chan struct{})}
	f.http2 = &http.Server{
		Handler:           http.HandlerFunc(f.serveHTTP2),
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    http1.MaxHeaderBytes,
		ErrorLog:          log.New(io.Discard, "", 0),
		Protocols:         new(http.Protocols),
		HTTP2:             &http.HTTP2Config{MaxConcurrentStreams: 250},
		ConnContext:       withClientConn,
		ConnState:         trackConnState,
	}
	f.http2.Protocols.SetHTTP2(true)
	f.http2.Protocols.SetUnencryptedHTTP2(true)
	go func() { _ = f.http2.Serve(f.http2Listener) }()
}

// handoffListener is a net.Listener that yields connections accepted elsewhere.
type handoffListener struct {
	connections chan net.Conn
	once        sync.Once
	closed      chan struct{}
}

func (p *handoffListener) Accept() (net.Conn, error) {
	select {
	case c := <-p.connections:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *handoffListener) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *handoffListener) Addr() net.Addr { return &net.TCPAddr{} }

// handOffToHTTP2 passes conn to the HTTP/2 server and blocks until the connection is closed.
// Blocking ensures that the connection still counts toward the connection limit and can be evicted
// when idle.
func (c *clientConn) handOffToHTTP2(conn net.Conn) {
	_ = c.tcp.SetDeadline(time.Time{})
	c.http2Done = make(chan struct{})
	select {
	case c.frontend.http2Listener.connections <- conn:
		c.handedOff = true
		<-c.http2Done
	case <-c.frontend.http2Listener.closed:
	}
}

type clientConnKey struct{}

func withClientConn(ctx context.Context, c net.Conn) context.Context {
	return context.WithValue(ctx, clientConnKey{}, unwrapClientConn(c))
}

func unwrapClientConn(c net.Conn) *clientConn {
	if tlsConn, ok := c.(*tls.Conn); ok {
		c = tlsConn.NetConn()
	}
	return c.(*batchConn).client
}

// trackConnState is the http.Server.ConnState hook. It records when a connection is idle or closed.
func trackConnState(conn net.Conn, state http.ConnState) {
	c := unwrapClientConn(conn)
	c.idle.Store(state == http.StateIdle)
	if state == http.StateClosed {
		close(c.http2Done)
	}
}

// http2Body is an HTTP/2 request body with a minimum upload rate. The limit is lifted once the
// response starts, because either side of a bidirectional stream may be idle, as with a WebSocket.
type http2Body struct {
	io.ReadCloser
	x               *exchange
	control         *http.ResponseController
	start, deadline time.Time
	bodyBytes       int64       // bytes read so far
	noTimeout       atomic.Bool // read deadlines are disabled
}

func (u *http2Body) Read(p []byte) (int, error) {
	if u.bodyBytes == 0 && u.x.isGRPC() {
		u.noTimeout.Store(true)
	}
	if !u.noTimeout.Load() {
		u.extendDeadline(time.Now())
	}
	n, err := u.ReadCloser.Read(p)
	u.bodyBytes += int64(n)
	return n, err
}

// extendDeadline sets the deadline for the next read.
func (u *http2Body) extendDeadline(now time.Time) {
	if u.bodyBytes == 0 {
		u.start = now
	}
	deadline := u.x.bodyDeadline(u.start, now, u.bodyBytes)
	if !u.deadline.Before(deadline.Add(-u.x.idleTimeout() / 60)) {
		return
	}
	u.deadline = deadline
	_ = u.control.SetReadDeadline(deadline) // always supported for HTTP/2
	if u.noTimeout.Load() {                 // a concurrent disableTimeout may just have been overwritten
		_ = u.control.SetReadDeadline(time.Time{})
	}
}

// disableTimeout removes the read deadline for the rest of the request. u may be nil.
func (u *http2Body) disableTimeout() {
	if u != nil {
		u.noTimeout.Store(true)
		_ = u.control.SetReadDeadline(time.Time{})
	}
}

// isGRPC reports whether the request is a gRPC call. gRPC has its own deadlines, so the body
// timeout does not apply.
func (x *exchange) isGRPC() bool {
	return x.route.protocol != swarm.SchemeHTTP && strings.HasPrefix(x.Fields.Get("Content-Type"), "application/grpc")
}

// http2Stream implements downstream for an HTTP/2 request.
type http2Stream struct {
	w    http.ResponseWriter
	req  *http.Request
	body *http2Body // nil if the request has no body
}

func (f *frontend) serveHTTP2(w http.ResponseWriter, req *http.Request) {
	defer recoverHTTP2()
	c := req.Context().Value(clientConnKey{}).(*clientConn)
	x := exchangePool.Get().(*exchange)
	defer x.release()
	x.conn = c
	stream := &http2Stream{w: w, req: req}
	x.downstream, x.client, x.peer, x.secure, x.serverName, x.start = stream, c.address.Addr(), c.peer, c.secure, c.serverName, time.Now()
	x.Method, x.Target, x.Host, x.Length = req.Method, req.RequestURI, req.Host, req.ContentLength
	if req.Body != nil && req.Body != http.NoBody {
		stream.body = &http2Body{ReadCloser: req.Body, x: x, control: http.NewResponseController(w)}
		x.body = stream.body
	}
	for name, values := range req.Header {
		if http1.IsFraming(name) {
			continue
		}
		for _, value := range values {
			x.Fields.Add(name, value)
		}
	}
	x.ExplicitLength = req.Header["Content-Length"] != nil
	x.Trailers = http1.HasToken(req.Header.Get("Te"), "trailers")
	var err error
	if http1.ValidateRequest(x.Method, x.Target, x.Host) != nil { // an HTTP/1.1 upstream could parse it as two requests
		err = x.downstream.writeResponse(x, textResponse(400, "The request is malformed."))
	} else {
		err = f.server.handle(x)
	}
	if err != nil {
		panic(http.ErrAbortHandler) // reset the stream to signal an incomplete response
	}
}

// recoverHTTP2 logs a panic in the handler and aborts the stream. It must be deferred.
func recoverHTTP2() {
	panicValue := recover()
	if panicValue == nil {
		return
	}
	if panicValue != http.ErrAbortHandler { //nolint:errorlint // compares a panic value, which is never wrapped
		logPanic(panicValue)
	}
	panic(http.ErrAbortHandler)
}

func (s *http2Stream) writeInformational(h *http1.Head) error {
	header := s.w.Header()
	addToHeader(header, h.Fields, "")
	s.w.WriteHeader(h.Status)
	clear(header)
	return nil
}

func (s *http2Stream) abortRead() { _ = s.req.Body.Close() }

func (s *http2Stream) watchDisconnect(_ bool, onDisconnect func()) (stop func()) {
	done := make(chan struct{})
	cancel := context.AfterFunc(s.req.Context(), func() {
		defer close(done)
		onDisconnect()
	})
	return func() {
		if !cancel() {
			<-done
		}
	}
}

func (s *http2Stream) writeResponse(x *exchange, resp *response) error {
	if resp.Status == 101 {
		return errors.New("the replica switched protocols, which HTTP/2 does not support")
	}
	header := s.w.Header()
	header["Content-Type"] = nil // disable content sniffing in net/http
	addToHeader(header, resp.Fields, "")
	hasBody := http1.HasBody(resp.Status, x.Method)
	if resp.Length >= 0 && (hasBody || resp.Status != 204) {
		header["Content-Length"] = []string{strconv.FormatInt(resp.Length, 10)}
	}
	s.w.WriteHeader(resp.Status)
	s.body.disableTimeout()
	if !hasBody || resp.body == nil {
		return nil
	}
	if err := s.copyBody(x, resp); err != nil {
		return err
	}
	addToHeader(header, resp.trailer(), http.TrailerPrefix)
	return nil
}

func (s *http2Stream) copyBody(x *exchange, resp *response) error {
	b := bufferPool.Get().(*buffer)
	defer bufferPool.Put(b)
	body, _ := resp.body.(*http1.Body)
	flusher, _ := s.w.(http.Flusher)
	if resp.mayBlock() {
		flusher.Flush()
	}
	for {
		n, err := resp.body.Read(b[:])
		x.sent += int64(n)
		if _, err := s.w.Write(b[:n]); n > 0 && err != nil {
			return err
		}
		if errors.Is(err, io.EOF) || body != nil && body.Done() {
			return nil
		}
		if err != nil {
			return err
		}
		if resp.Length < 0 || resp.mayBlock() {
			flusher.Flush()
		}
	}
}
