package router

import (
	"cmp"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/rawio"
)

// transport is the pool of HTTP/2 connections to a replica.
type transport struct {
	mu          sync.Mutex
	conns       map[transportKey][]*http2Conn // oldest first, so that surplus connections become idle
	dials       map[transportKey]*pendingDial
	idleTimeout time.Duration // 0 means maxIdleNonReplayable, because any request can use any connection
	closed      bool
}

// transportKey identifies the connections that requests can share.
type transportKey struct {
	secure     bool
	serverName string
}

// http2Conn is an HTTP/2 connection to a replica. TCP keepalives and TCP_USER_TIMEOUT detect a lost
// node. HTTP/2 pings are not used, because gRPC servers close connections that send them.
type http2Conn struct {
	*h2.Conn
	tcp  *net.TCPConn
	bulk sync.Once // see allowStall
}

// socketConn is a TCP connection that reads and writes through a socket.
type socketConn struct {
	net.Conn
	socket rawio.Socket
}

func (c *socketConn) Read(p []byte) (int, error)  { return c.socket.Read(p) }
func (c *socketConn) Write(p []byte) (int, error) { return c.socket.Write(p) }

// pendingDial lets concurrent requests wait for one new connection.
type pendingDial struct {
	done chan struct{}
	err  error // valid once done is closed
}

// maxDialWaits is how often a request waits for another request's connection, and finds it full,
// before it dials its own.
const maxDialWaits = 4

// open sends the request head on a pooled or new connection.
func (t *transport) open(x *exchange, r *replica, head *h2.Head) (*http2Conn, *h2.Stream, error) {
	var key transportKey
	if head.Scheme == "https" {
		key = transportKey{true, x.upstreamServerName()}
	}
	exclusive := x.needsExclusiveConn()
	var own *pendingDial
	for waits := 0; !x.needNewConn; waits++ {
		t.mu.Lock()
		for _, c := range t.conns[key] {
			if stream := c.Open(head, exclusive); stream != nil {
				t.mu.Unlock()
				return c, stream, nil
			}
		}
		other := t.dials[key]
		if other == nil && !exclusive {
			own = t.announceDial(key)
		}
		t.mu.Unlock()
		if other == nil || exclusive || waits == maxDialWaits {
			break
		}
		if <-other.done; other.err != nil {
			return nil, nil, other.err
		}
	}
	c, stream, err := t.dial(r, x.route, key, head, exclusive)
	if own != nil {
		own.err = err
		go t.completeDial(key, own, c)
	}
	return c, stream, err
}

// maxSharedHeaderBytes is the largest request head that every server is assumed to accept.
const maxSharedHeaderBytes = 4 << 10

// needsExclusiveConn reports whether the request could harm others on the same connection. An
// upload that the application does not read uses up the connection's flow control window, except in
// gRPC servers. nginx and others close the whole connection if a header is too large.
func (x *exchange) needsExclusiveConn() bool {
	size := len(x.Method) + len(x.Host) + len(x.path) + len(x.query)
	for _, f := range x.Fields {
		size += len(f.Name) + len(f.Value)
	}
	return size > maxSharedHeaderBytes || x.streaming && !x.isGRPC()
}

// announceDial requires t.mu.
func (t *transport) announceDial(key transportKey) *pendingDial {
	if t.dials == nil {
		t.dials = map[transportKey]*pendingDial{}
	}
	t.dials[key] = &pendingDial{done: make(chan struct{})}
	return t.dials[key]
}

// completeDial releases the requests that wait for c, once the replica has said how many it accepts.
func (t *transport) completeDial(key transportKey, d *pendingDial, c *http2Conn) {
	if d.err == nil {
		select {
		case <-c.Ready():
		case <-time.After(replicaPollInterval):
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.dials, key)
	close(d.done)
}

// dial adds a connection to the pool and sends head as its first request.
func (t *transport) dial(r *replica, rt *route, key transportKey, head *h2.Head, exclusive bool) (*http2Conn, *h2.Stream, error) {
	tcp, err := r.dial(rt)
	if err != nil {
		return nil, nil, err
	}
	plain := &socketConn{Conn: tcp}
	plain.socket.Init(tcp)
	conn, err := negotiateHTTP2(plain, rt, key)
	if err != nil {
		return nil, nil, err
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	c := &http2Conn{Conn: h2.NewClient(conn, cmp.Or(t.idleTimeout, maxIdleNonReplayable)), tcp: tcp}
	stream := c.Open(head, exclusive)
	if t.closed {
		c.Shutdown()
	}
	if t.conns == nil {
		t.conns = map[transportKey][]*http2Conn{}
	}
	t.conns[key] = append(t.conns[key], c)
	go func() {
		defer conn.Close()
		defer t.remove(key, c)
		defer recoverAndLog()
		c.Run()
	}()
	return c, stream, nil
}

// negotiateHTTP2 performs the TLS handshake, if key requires one. It closes tcp on failure.
func negotiateHTTP2(tcp net.Conn, rt *route, key transportKey) (net.Conn, error) {
	if !key.secure {
		return tcp, nil
	}
	conn, err := startTLS(tcp, rt, key.serverName, "h2", "http/1.1")
	if err != nil {
		return nil, err
	}
	if conn.ConnectionState().NegotiatedProtocol != "h2" {
		_ = conn.Close()
		return nil, errNoHTTP2
	}
	return conn, nil
}

func (t *transport) remove(key transportKey, c *http2Conn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.conns[key] = slices.DeleteFunc(t.conns[key], func(other *http2Conn) bool { return other == c })
	if len(t.conns[key]) == 0 {
		delete(t.conns, key)
	}
}

// close closes each connection as soon as its requests have finished.
func (t *transport) close() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	for _, conns := range t.conns {
		for _, c := range conns {
			c.Shutdown()
		}
	}
}

// allowStall keeps the kernel from closing the connection if a busy replica does not read a large
// upload for a while.
func (c *http2Conn) allowStall(timeout time.Duration) {
	c.bulk.Do(func() {
		setUserTimeout(c.tcp, max(timeout, defaultIdleTimeout))
		closeWhenUnreachable(c.tcp)
	})
}
