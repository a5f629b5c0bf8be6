package router

import (
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/netutil/clientkey"
)

// frontend accepts and tracks client connections.
type frontend struct {
	server *Server
	tls    *tls.Config

	mu            sync.Mutex
	listeners     map[string]*net.TCPListener
	clients       map[*clientConn]bool
	maxClients    int           // limit on len(clients)
	headerTimeout time.Duration // timeout for reading a request head
	lastEviction  time.Time     // last run of evictIdle
	draining      atomic.Bool   // close each connection after its next response
	largeInUse    atomic.Int32  // number of large buffers in use
	wg            sync.WaitGroup
}

const (
	idleTimeout      = 75 * time.Second       // keep-alive timeout between requests
	headerTimeout    = 10 * time.Second       // timeout for a request head or a TLS handshake
	evictionInterval = 100 * time.Millisecond // minimum time between scans for idle connections
	drainTimeout     = time.Hour              // how long a replaced process keeps serving its connections
)

func (f *frontend) init(s *Server) {
	f.server, f.listeners, f.clients, f.maxClients = s, map[string]*net.TCPListener{}, map[*clientConn]bool{}, clientLimit()
	f.headerTimeout = headerTimeout
	f.tls = &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.current.Load().certs.lookup(hello.ServerName), nil // nil causes an unrecognized_name alert
		},
	}
}

// listen starts accepting connections on the socket in file, with TLS if secure is set. It closes
// file.
func (f *frontend) listen(name string, file *os.File, secure bool) error {
	listener, err := net.FileListener(file)
	_ = file.Close() // FileListener duplicates the descriptor
	if err != nil {
		return err
	}
	l, ok := listener.(*net.TCPListener)
	if !ok {
		_ = listener.Close()
		return errors.New("socket " + name + " is not a TCP listener")
	}
	f.mu.Lock()
	f.listeners[name] = l
	f.mu.Unlock()
	f.wg.Go(func() { f.accept(l, secure) })
	return nil
}

// closeListener closes this process's copy of the named listening socket.
func (f *frontend) closeListener(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l := f.listeners[name]; l != nil {
		_ = l.Close()
		delete(f.listeners, name)
	}
}

func (f *frontend) accept(l *net.TCPListener, secure bool) {
	for {
		c, err := l.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // probably out of file descriptors; free some and retry
			f.evictIdle()
			time.Sleep(10 * time.Millisecond)
			continue
		}
		f.serveConn(c, secure)
	}
}

// serveConn serves c in a new goroutine, or closes it if the connection limit has been reached.
func (f *frontend) serveConn(c *net.TCPConn, secure bool) {
	setUserTimeout(c, defaultIdleTimeout) // not inherited: a listener opened by an earlier build uses MPTCP, which lacks the option
	client := &clientConn{frontend: f, tcp: c, conn: c, secure: secure}
	if addr, ok := c.RemoteAddr().(*net.TCPAddr); ok {
		client.address = netip.AddrPortFrom(addr.AddrPort().Addr().Unmap().WithZone(""), uint16(addr.Port))
	}
	f.mu.Lock()
	full := len(f.clients) >= f.maxClients
	if !full {
		f.clients[client] = true
	}
	f.mu.Unlock()
	if full {
		_ = c.Close()
		f.evictIdle()
		return
	}
	f.wg.Go(func() {
		defer f.removeClient(client)
		client.serve()
	})
}

// clientLimit returns the maximum number of client connections. It leaves at least as many file
// descriptors for upstream connections.
func clientLimit() int {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil {
		return 1000
	}
	return int(min(files.Cur, 400_000)) * 2 / 5
}

func (f *frontend) removeClient(c *clientConn) {
	f.mu.Lock()
	delete(f.clients, c)
	f.mu.Unlock()
	_ = c.conn.Close()
}

// evictIdle finds the client with the most idle connections and closes those connections. A client
// that exhausts the connection limit therefore affects only itself.
func (f *frontend) evictIdle() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); now.Sub(f.lastEviction) < evictionInterval {
		return
	} else {
		f.lastEviction = now
	}
	idle, busiest := map[netip.Addr]int{}, netip.Addr{}
	for c := range f.clients {
		if c.idle.Load() {
			key := clientkey.Of(c.address.Addr())
			if idle[key]++; idle[key] > idle[busiest] {
				busiest = key
			}
		}
	}
	for c := range f.clients {
		if c.idle.Load() && clientkey.Of(c.address.Addr()) == busiest {
			_ = c.tcp.Close()
		}
	}
}

// drain starts a graceful shutdown. It stops accepting connections and serves one more request on
// each open one, so that a request already in transit is not lost. Remaining connections are closed
// after drainTimeout.
func (f *frontend) drain() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.draining.Store(true)
	for name, l := range f.listeners {
		_ = l.Close() // other processes keep the socket open
		delete(f.listeners, name)
	}
	for c := range f.clients {
		if conn := c.http2.Load(); conn != nil {
			conn.Shutdown()
		}
	}
	time.AfterFunc(drainTimeout, f.closeAll)
}

// closeAll closes all client connections immediately.
func (f *frontend) closeAll() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for c := range f.clients {
		_ = c.tcp.Close()
	}
}
