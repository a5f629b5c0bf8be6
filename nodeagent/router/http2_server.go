package router

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/h2"
	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// http2Client is a client connection that has selected HTTP/2.
type http2Client struct {
	net.Conn
	client *clientConn

	mu          sync.Mutex
	busy        int           // requests in progress that are not waiting for their body
	userTimeout time.Duration // TCP_USER_TIMEOUT of the socket
}

// serveHTTP2 serves requests on conn until the connection ends.
func (c *clientConn) serveHTTP2(conn net.Conn) {
	hc := &http2Client{Conn: conn, client: c, userTimeout: defaultIdleTimeout}
	server := h2.NewServer(hc, idleTimeout, hc.serveStream)
	c.idle.Store(true)
	c.http2.Store(server)
	if c.frontend.draining.Load() {
		server.Shutdown()
	}
	server.Run()
	hc.linger()
}

// Write sends a batch of frames with one system call.
func (hc *http2Client) Write(p []byte) (int, error) {
	if err := hc.client.write(p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// linger half-closes the connection and discards input until the client has received everything. A
// client sends WINDOW_UPDATE frames as it reads, and a closed socket would answer them with a reset.
func (hc *http2Client) linger() {
	tcp := hc.client.tcp
	if tlsConn, ok := hc.Conn.(*tls.Conn); ok {
		_ = tlsConn.CloseWrite()
	}
	_ = tcp.CloseWrite()
	for {
		_ = tcp.SetReadDeadline(time.Now().Add(time.Second))
		_, err := io.Copy(io.Discard, tcp)
		if info := tcpInfo(tcp); !errors.Is(err, os.ErrDeadlineExceeded) || info == nil || info.Unacked+info.Notsent_bytes == 0 {
			return
		}
	}
}

// addBusy adjusts the number of busy requests. A connection that has none can be evicted.
func (hc *http2Client) addBusy(delta int) {
	hc.mu.Lock()
	defer hc.mu.Unlock()
	hc.busy += delta
	hc.client.idle.Store(hc.busy == 0)
}

// allowStall keeps the kernel from closing the connection if the client does not read for the given
// time. Streams with a shorter limit enforce it themselves.
func (hc *http2Client) allowStall(timeout time.Duration) {
	hc.mu.Lock()
	defer hc.mu.Unlock()
	if timeout > hc.userTimeout {
		hc.userTimeout = timeout
		setUserTimeout(hc.client.tcp, timeout)
	}
}

func (hc *http2Client) serveStream(stream *h2.Stream, head *h2.Head) {
	defer recoverAndLog()
	hc.addBusy(1)
	defer hc.addBusy(-1)
	c, x := hc.client, exchangePool.Get().(*exchange)
	defer x.release()
	s := &http2Stream{stream: stream, conn: hc, x: x, expectContinue: head.Continue}
	head.Fields = append(x.Fields, head.Fields...) // the exchange's storage has room for more
	x.Head, x.downstream, x.conn, x.start = head.Head, s, c, time.Now()
	x.client, x.peer, x.secure, x.serverName = c.address.Addr(), c.peer, c.secure, c.serverName
	if !head.End {
		x.body = s
	}
	if http1.ValidateRequest(x.Method, x.Target, x.Host) != nil { // an HTTP/1.1 upstream could parse it as two requests
		_ = s.writeResponse(x, textResponse(400, "The request is malformed."))
	} else if err := c.frontend.server.handle(x); err != nil {
		stream.Abort(err)
	}
}
