package consul

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"runtime/debug"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/relay"
	"github.com/gitswarm/gitswarm/internal/util/rawio"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	drainTimeout   = 3 * time.Second       // for the writes in progress when the daemon stops
	frameTimeout   = 10 * time.Second      // for a client to read a response
	acceptInterval = 50 * time.Millisecond // while the daemon is out of file descriptors
)

// Serve serves the connections of relays until ctx is done. It then finishes the writes in progress
// and tells the relays to send all other requests to the next daemon.
func Serve(ctx context.Context, listener net.Listener, backend kv.Backend, log *slog.Logger) error {
	relays := &relayListener{Listener: listener, conns: map[*relayConn]bool{}}
	defer relays.drain()
	defer func() { _ = listener.Close() }()
	stop := context.AfterFunc(ctx, func() { _ = listener.Close() })
	defer stop()
	for {
		c, err := relays.accept()
		switch {
		case errors.Is(err, net.ErrClosed):
			return nil
		case errors.Is(err, syscall.EMFILE), errors.Is(err, syscall.ENFILE):
			_ = sleep.For(ctx, acceptInterval) // ctx also closes the listener
		case err != nil:
			return fmt.Errorf("serve the key-value API: %w", err)
		default:
			go func() { // drain waits for it
				defer c.close()
				defer func() {
					if p := recover(); p != nil { // a container's request must not stop the daemon
						log.Error("key-value request panicked", "task", c.preamble.Task, "panic", p, "trace", string(debug.Stack()))
					}
				}()
				c.serve(context.WithoutCancel(ctx), backend)
			}()
		}
	}
}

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

func (l *relayListener) accept() (*relayConn, error) {
	raw, err := l.Accept()
	if err != nil {
		return nil, err
	}
	socket := rawio.For(raw)
	c := &relayConn{conn: raw, reader: bufio.NewReaderSize(socket, 512), writer: socket}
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
			_ = c.conn.Close()
			c.forget()
		})
	})
	defer timeout.Stop()
	l.open.Wait()
}

// relayConn is a relay's connection. Each response is one frame.
type relayConn struct {
	conn     net.Conn
	reader   *bufio.Reader
	preamble relay.Preamble // set by serve
	forget   func()

	mu        sync.Mutex
	heartbeat *time.Timer
	writer    io.Writer
	responded bool // the first request is over, which is the only one that can be a replay
	writing   bool // the current request is a write that may have been executed
	stopping  bool
	closed    bool
}

// close ends the client's connection too, unless the relay has been told to restart.
func (c *relayConn) close() {
	c.sendFrame(relay.Last, nil, nil)
	c.forget()
}

// beginWrite reports whether the current request may change the store.
func (c *relayConn) beginWrite() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.writing = !c.closed && (c.responded || !c.preamble.Replayed)
	return c.writing
}

func (c *relayConn) finishResponse(head, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.send(relay.Response, head, body)
	c.writing, c.responded = false, true
	if c.stopping {
		c.send(relay.Restart, nil, nil)
	}
}

func (c *relayConn) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stopping = true; !c.writing {
		c.send(relay.Restart, nil, nil)
	}
}

func (c *relayConn) sendHeartbeat() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.send(relay.Interim, nil, nil); !c.closed {
		c.heartbeat.Reset(relay.HeartbeatInterval)
	}
}

func (c *relayConn) sendFrame(frame relay.Frame, head, body []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.send(frame, head, body)
}

// send must be called with mu held. It closes the connection after a final frame or an error, which
// cancels the request in progress.
func (c *relayConn) send(frame relay.Frame, head, body []byte) {
	if c.closed {
		return
	}
	_ = c.conn.SetWriteDeadline(time.Now().Add(frameTimeout)) // on a closed connection, the write fails too
	data := slices.Concat(frame.Header(len(head)+len(body)), head, body)
	if _, err := c.writer.Write(data); err != nil || frame == relay.Last || frame == relay.Restart {
		c.closed = true
		c.heartbeat.Stop()
		_ = c.conn.Close()
	}
}
