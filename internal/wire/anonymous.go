package wire

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/netutil/clientkey"
)

// Limits for connections without a client certificate. These are handled by a separate gRPC server
// that offers only the Join service, accepts only small messages and closes connections quickly.
// Each connection uses at most 200 KiB.
const (
	maxAnonymousMessage = 64 << 10 // bytes
	maxAnonymous        = 128
	maxAnonymousPerHost = 16 // per IPv4 address or IPv6 /64
	anonymousLifetime   = 20 * time.Second
	anonymousIdle       = 5 * time.Second
)

// maxConnsPerNode is the maximum number of connections authenticated as the same node. An agent
// needs one and a manager needs a few.
const maxConnsPerNode = 16

// serveAnonymous serves connections without a client certificate until ctx is done.
func serveAnonymous(ctx context.Context, anonymous *anonymousListener, services Services) error {
	s := grpc.NewServer(
		grpc.Creds(shaken{}),
		grpc.ForceServerCodec(cborCodec{}),
		grpc.MaxRecvMsgSize(maxAnonymousMessage),
		grpc.MaxSendMsgSize(maxAnonymousMessage),
		grpc.MaxHeaderListSize(8<<10),
		grpc.MaxConcurrentStreams(1),
		grpc.InitialWindowSize(maxAnonymousMessage),
		grpc.InitialConnWindowSize(maxAnonymousMessage),
		grpc.ReadBufferSize(bufferSize),
		grpc.WriteBufferSize(bufferSize),
		grpc.ConnectionTimeout(anonymousIdle),
		grpc.KeepaliveParams(keepalive.ServerParameters{
			MaxConnectionIdle: anonymousIdle, MaxConnectionAge: anonymousLifetime, MaxConnectionAgeGrace: time.Second,
		}),
	)
	if services.Join != nil {
		s.RegisterService(&joinDescription, joins{server: services.Join, refusals: services.Refusals})
	}
	return answer(ctx, s, anonymous)
}

// nodeListener accepts local connections and those authenticated as a node. It hands TLS
// connections without a client certificate to the anonymousListener.
type nodeListener struct {
	net.Listener
	anonymous *anonymousListener
	nodes     *connLimiter
	refusals  *identity.Refusals
}

func newNodeListener(listener net.Listener, refusals *identity.Refusals) nodeListener {
	return nodeListener{Listener: listener, anonymous: newAnonymousListener(listener.Addr(), refusals), nodes: newConnLimiter(maxConnsPerNode), refusals: refusals}
}

// Accept returns the next local or node connection.
func (l nodeListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		tlsConn, ok := conn.(*tls.Conn)
		if err != nil || !ok {
			return conn, err
		}
		peer, err := identity.PeerOf(tlsConn.ConnectionState())
		if err != nil {
			l.anonymous.add(tlsConn)
			continue
		}
		if done, ok := l.nodes.add(string(peer.Node)); ok {
			return countedConn{Conn: tlsConn, done: done}, nil
		}
		reject(tlsConn, l.refusals, "too many open connections from this node")
	}
}

// reject logs cause and closes conn without a TLS alert, because the peer may not be reading.
func reject(conn *tls.Conn, refusals *identity.Refusals, cause string) {
	refusals.Note(conn.RemoteAddr(), cause)
	_ = conn.NetConn().Close()
}

// connLimiter limits the number of open connections per node or address.
type connLimiter struct {
	limit int // per node or address

	mu    sync.Mutex
	count map[string]int
	total int
}

func newConnLimiter(limit int) *connLimiter {
	return &connLimiter{limit: limit, count: make(map[string]int)}
}

// add counts a connection for name, or reports false if name is at its limit. The returned done
// function releases the connection and is idempotent.
func (c *connLimiter) add(name string) (done func(), ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.count[name] >= c.limit {
		return nil, false
	}
	c.count[name]++
	c.total++
	return sync.OnceFunc(func() { c.release(name) }), true
}

func (c *connLimiter) release(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.total--
	if c.count[name]--; c.count[name] == 0 {
		delete(c.count, name)
	}
}

func (c *connLimiter) size() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.total
}

// countedConn is a connection that releases its connLimiter slot when closed.
type countedConn struct {
	*tls.Conn
	done func()
}

// Close closes the connection.
func (c countedConn) Close() error {
	c.done()
	return c.Conn.Close()
}

// anonymousListener queues a limited number of connections without a client certificate.
type anonymousListener struct {
	address  net.Addr
	refusals *identity.Refusals
	count    *connLimiter
	closed   chan struct{}

	mu    sync.Mutex
	done  bool
	conns chan net.Conn
}

func newAnonymousListener(address net.Addr, refusals *identity.Refusals) *anonymousListener {
	return &anonymousListener{
		address: address, refusals: refusals, count: newConnLimiter(maxAnonymousPerHost),
		closed: make(chan struct{}), conns: make(chan net.Conn, maxAnonymous),
	}
}

// add queues conn, or rejects it if a limit is reached.
func (l *anonymousListener) add(conn *tls.Conn) {
	if !l.admit(conn) {
		reject(conn, l.refusals, "too many open connections without a certificate")
	}
}

func (l *anonymousListener) admit(conn *tls.Conn) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	done, ok := l.count.add(clientkey.OfRemote(conn.RemoteAddr().String()))
	if !ok {
		return false
	}
	if l.done || l.count.size() > maxAnonymous {
		done()
		return false
	}
	l.conns <- countedConn{Conn: conn, done: done} // never blocks: the capacity is maxAnonymous
	return true
}

// Accept returns the next connection without a client certificate.
func (l *anonymousListener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close unblocks Accept and closes all queued connections.
func (l *anonymousListener) Close() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.done {
		return nil
	}
	l.done = true
	close(l.closed)
	for {
		select {
		case conn := <-l.conns:
			_ = conn.(countedConn).NetConn().Close()
		default:
			return nil
		}
	}
}

// Addr returns the address of the underlying listener.
func (l *anonymousListener) Addr() net.Addr { return l.address }
