// Package limits protects the control API from abusive clients. It limits concurrent connections
// and throttles clients that fail authentication. It does not validate tokens.
package limits

import (
	"errors"
	"net"
	"sync"

	"github.com/gitswarm/gitswarm/internal/util/netutil/clientkey"
)

// Limits on user connections. Connections beyond maxConns wait in the kernel's accept queue.
const (
	maxConns           = 2048
	maxConnsPerAddress = 512 // excess connections are closed immediately
)

// Listener limits the number of open connections, both in total and per client address, so that one
// client cannot lock out the others. An IPv6 /64 counts as one address.
type Listener struct {
	net.Listener
	slots  chan struct{}
	closed chan struct{}
	once   sync.Once
	mu     sync.Mutex
	open   map[string]int // open connections by client key
}

// Listen wraps listener with connection limits.
func Listen(listener net.Listener) *Listener {
	return &Listener{Listener: listener, slots: make(chan struct{}, maxConns), closed: make(chan struct{}), open: map[string]int{}}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			<-l.slots
			return nil, err
		}
		address := clientkey.OfRemote(conn.RemoteAddr().String())
		if l.acquire(address) {
			return &limitedConn{Conn: conn, release: sync.OnceFunc(func() { l.release(address) })}, nil
		}
		conn.Close()
	}
}

func (l *Listener) acquire(address string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[address] >= maxConnsPerAddress {
		return false
	}
	l.open[address]++
	return true
}

func (l *Listener) release(address string) {
	<-l.slots
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.open[address]--; l.open[address] == 0 {
		delete(l.open, address)
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// hostOf returns remote without its port.
func hostOf(remote string) string {
	host, _, err := net.SplitHostPort(remote)
	if err != nil {
		return remote
	}
	return host
}

// limitedConn releases its connection slot when it is closed.
type limitedConn struct {
	net.Conn
	release func()
}

// CloseWrite half-closes the connection, if it supports that.
func (c *limitedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

func (c *limitedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}
