package consul

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/relay"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	drainTimeout = 3 * time.Second  // for the writes in progress when the daemon stops
	frameTimeout = 10 * time.Second // for a client to read a response
)

// Serve serves the connections of relays until ctx is done. It then finishes the writes in progress
// and tells the relays to send all other requests to the next daemon.
func Serve(ctx context.Context, listener net.Listener, backend kv.Backend, log *slog.Logger) error {
	relays := &relayListener{Listener: listener, conns: map[*relayConn]bool{}}
	server := &http.Server{
		MaxHeaderBytes: 64 << 10, ErrorLog: slog.NewLogLogger(log.Handler(), slog.LevelDebug),
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			conn, _ := r.Context().Value(connKey{}).(*relayConn)
			Handler(guarded{backend, conn}, swarm.TaskID(conn.preamble.Task)).ServeHTTP(w, r)
		}),
		ConnContext: func(ctx context.Context, conn net.Conn) context.Context {
			return context.WithValue(ctx, connKey{}, conn)
		},
		ConnState: func(conn net.Conn, state http.ConnState) {
			if relayed, ok := conn.(*relayConn); ok && state == http.StateIdle {
				relayed.finishResponse()
			}
		},
	}
	stop := context.AfterFunc(ctx, func() { _ = listener.Close() })
	defer stop()
	err := server.Serve(relays) //nolint:gosec // only shims connect, and they limit their containers' connections
	relays.drain()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return fmt.Errorf("serve the key-value API: %w", err)
}

type connKey struct{}

// guarded keeps a write from being executed twice when a relay repeats it.
type guarded struct {
	kv.Backend
	conn *relayConn
}

func (g guarded) Do(ctx context.Context, r kv.Request) (kv.Response, error) {
	if r.Writes() && !g.conn.beginWrite() {
		return kv.Response{}, kv.Errorf(kv.Uncertain, "the gitswarm daemon on this node restarted: the write may or may not have been applied")
	}
	return g.Backend.Do(ctx, r)
}

// relayListener tracks the connections that it accepts.
type relayListener struct {
	net.Listener
	open sync.WaitGroup

	mu    sync.Mutex
	conns map[*relayConn]bool
}

func (l *relayListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err //nolint:wrapcheck // the HTTP server tests for temporary errors
	}
	c := &relayConn{Conn: raw, reader: bufio.NewReaderSize(raw, 512)}
	c.forget = sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		delete(l.conns, c)
		l.open.Done()
	})
	c.mu.Lock()
	c.heartbeat = time.AfterFunc(relay.HeartbeatInterval, c.sendHeartbeat)
	c.mu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.conns[c] = true
	l.open.Add(1)
	return c, nil
}

// drain ends all connections, each as soon as it has no write in progress.
func (l *relayListener) drain() {
	forEach := func(do func(*relayConn)) {
		l.mu.Lock()
		defer l.mu.Unlock()
		for c := range l.conns {
			go do(c) // ends with the connection
		}
	}
	forEach((*relayConn).stop)
	timeout := time.AfterFunc(drainTimeout, func() {
		forEach(func(c *relayConn) {
			_ = c.Conn.Close()
			c.forget()
		})
	})
	defer timeout.Stop()
	l.open.Wait()
}

// relayConn presents a relay's connection to the HTTP server. It collects each response into one frame.
type relayConn struct {
	net.Conn
	reader   *bufio.Reader
	preamble relay.Preamble // set by the first Read
	greeted  bool
	forget   func()

	mu        sync.Mutex
	heartbeat *time.Timer
	response  []byte
	responded bool // the first request is over, which is the only one that can be a replay
	writing   bool // the current request is a write that may have been executed
	stopping  bool
	closed    bool
}

func (c *relayConn) Read(p []byte) (n int, err error) {
	if !c.greeted {
		c.sendHeartbeat()
		if c.preamble, err = relay.ReadPreamble(c.reader); err != nil {
			return 0, err
		}
		c.greeted = true
	}
	return c.reader.Read(p) //nolint:wrapcheck // the HTTP server tests for io.EOF
}

var continueResponse = []byte("HTTP/1.1 100 Continue\r\n\r\n")

func (c *relayConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.response) == 0 && bytes.Equal(p, continueResponse) {
		c.send(relay.Interim, p)
	} else {
		c.response = append(c.response, p...)
	}
	return len(p), nil
}

// Close is called by the HTTP server when it is done with the connection.
func (c *relayConn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.send(relay.Last, c.response)
	c.forget()
	return nil
}

// beginWrite reports whether the current request may change the store.
func (c *relayConn) beginWrite() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = !c.closed && (c.responded || !c.preamble.Replayed)
	return c.writing
}

func (c *relayConn) finishResponse() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.send(relay.Response, c.response)
	c.response, c.writing, c.responded = nil, false, true
	if c.stopping {
		c.send(relay.Restart, nil)
	}
}

func (c *relayConn) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping = true; !c.writing {
		c.send(relay.Restart, nil)
	}
}

func (c *relayConn) sendHeartbeat() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.send(relay.Interim, nil); !c.closed {
		c.heartbeat.Reset(relay.HeartbeatInterval)
	}
}

// send must be called with mu held. It closes the connection after a final frame or an error, which
// cancels the request in progress.
func (c *relayConn) send(frame relay.Frame, payload []byte) {
	if c.closed {
		return
	}
	_ = c.SetWriteDeadline(time.Now().Add(frameTimeout)) // on a closed connection, the write fails too
	buffers := net.Buffers{frame.Header(len(payload))}
	if len(payload) > 0 {
		buffers = append(buffers, payload)
	}
	if _, err := buffers.WriteTo(c.Conn); err != nil || frame == relay.Last || frame == relay.Restart {
		c.closed = true
		c.heartbeat.Stop()
		_ = c.Conn.Close()
	}
}
