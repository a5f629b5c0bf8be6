package router

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
)

// front takes clients' connections.
type front struct {
	server *Server
	tls    *tls.Config
	http2  *http.Server // serves connections that come through upgraded
	passed *passed

	mu        sync.Mutex
	listeners map[string]*net.TCPListener
	clients   map[*connection]bool
	most      int           // of them
	headTime  time.Duration // that a request's head may take
	silence   time.Duration // that a client may send nothing of a body
	roomMade  time.Time     // see makeRoom
	leaving   atomic.Bool   // no further request on connections that are there
	large     atomic.Int32  // buffers that answers have taken
	done      sync.WaitGroup
}

const (
	idleTime      = 75 * time.Second       // that a connection may wait for the next request
	headTime      = 10 * time.Second       // that a request's head may take, and a TLS handshake
	clientSilence = time.Minute            // that a client may take nothing of an answer, or send nothing of a body
	roomPause     = 100 * time.Millisecond // between two looks for connections that can go
	leaveTime     = time.Hour              // that clients may go on with a process that was replaced
)

func (f *front) open(s *Server) {
	f.server, f.listeners, f.clients, f.most = s, map[string]*net.TCPListener{}, map[*connection]bool{}, mostClients()
	f.headTime, f.silence = headTime, clientSilence
	f.tls = &tls.Config{
		MinVersion: tls.VersionTLS12,
		NextProtos: []string{"h2", "http/1.1"},
		GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			return s.now.Load().certificates.of(hello.ServerName), nil // without one the client hears that the name is unknown
		},
	}
	f.openHTTP2()
}

// listen serves a listening socket: with TLS or without.
func (f *front) listen(name string, file *os.File, secure bool) error {
	listener, err := net.FileListener(file)
	_ = file.Close() // the listener has its own copy
	if err != nil {
		return err
	}
	l, ok := listener.(*net.TCPListener)
	if !ok {
		_ = listener.Close()
		return errors.New("socket " + name + " takes no TCP connections")
	}
	giveUpAfter(l, clientSilence) // accepted connections do the same
	f.mu.Lock()
	f.listeners[name] = l
	f.mu.Unlock()
	f.done.Go(func() { f.accept(l, secure) })
	return nil
}

// close ends a listening socket in this process.
func (f *front) close(name string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if l := f.listeners[name]; l != nil {
		_ = l.Close()
		delete(f.listeners, name)
	}
}

func (f *front) accept(l *net.TCPListener, secure bool) {
	for {
		c, err := l.AcceptTCP()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // no file is free: some may be in a moment
			f.makeRoom()
			time.Sleep(10 * time.Millisecond)
			continue
		}
		f.take(c, secure)
	}
}

// take serves a connection.
func (f *front) take(c *net.TCPConn, secure bool) {
	cl := &connection{front: f, tcp: c, conn: c, secure: secure}
	if at, is := c.RemoteAddr().(*net.TCPAddr); is {
		cl.address = netip.AddrPortFrom(at.AddrPort().Addr().Unmap().WithZone(""), uint16(at.Port))
	}
	f.mu.Lock()
	full := len(f.clients) >= f.most
	if !full {
		f.clients[cl] = true
	}
	f.mu.Unlock()
	if full {
		_ = c.Close()
		f.makeRoom()
		return
	}
	f.done.Go(func() {
		defer f.forget(cl)
		cl.serve()
	})
}

// mostClients is how many connections there may be. As many are left for replicas.
func mostClients() int {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil {
		return 1000
	}
	return int(min(files.Cur, 400_000)) * 2 / 5
}

func (f *front) forget(c *connection) {
	f.mu.Lock()
	delete(f.clients, c)
	f.mu.Unlock()
	if !c.passed {
		_ = c.conn.Close()
	}
}

// makeRoom closes the connections that wait for a request of the address that has most of
// them: whoever takes up all of them does so at his own expense.
func (f *front) makeRoom() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if now := time.Now(); now.Sub(f.roomMade) < roomPause {
		return
	} else {
		f.roomMade = now
	}
	waiting, most := map[netip.Addr]int{}, netip.Addr{}
	for c := range f.clients {
		if c.waits.Load() {
			key := clientKey(c.address.Addr())
			if waiting[key]++; waiting[key] > waiting[most] {
				most = key
			}
		}
	}
	for c := range f.clients {
		if c.waits.Load() && clientKey(c.address.Addr()) == most {
			_ = c.tcp.Close()
		}
	}
}

// drain takes no more clients. Those that are there have one more request each, so that
// none is lost on its way; what takes longer ends after leaveTime.
func (f *front) drain() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.leaving.Store(true)
	for name, l := range f.listeners {
		_ = l.Close() // the socket goes on, for whoever else has it
		delete(f.listeners, name)
	}
	f.done.Go(func() {
		time.Sleep(headTime) // TLS handshakes that are under way may end in HTTP/2
		_ = f.http2.Shutdown(context.Background())
	})
	time.AfterFunc(leaveTime, f.cutOff)
}

// cutOff ends all connections.
func (f *front) cutOff() {
	f.mu.Lock()
	defer f.mu.Unlock()
	for c := range f.clients {
		_ = c.tcp.Close()
	}
	_ = f.http2.Close()
}
