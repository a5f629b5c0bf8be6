// Package h2 implements HTTP/2 connections and streams (RFC 9113) for both sides of a reverse
// proxy. Frame parsing and header compression come from golang.org/x/net/http2. Unlike net/http, it
// sends the frames of many streams in one write, shows which frame ended a stream, and reports
// whether a failed request can have been processed.
//
// It does not dial, pool or retry, sends no keepalive pings, and supports neither server push nor
// priorities.
package h2

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// Values defined by RFC 9113.
const (
	defaultWindow    = 65535
	defaultTableSize = 4096
	frameSize        = 16 << 10
	maxWindow        = 1<<31 - 1
	maxStreamID      = 1<<31 - 1
)

const (
	maxStreams    = 250              // concurrent streams per connection, and concurrent handlers
	headerTimeout = 10 * time.Second // for the client preface, or a header block of several frames
	closeTimeout  = time.Second      // for the last reads and writes on a failed connection
)

// Conn is an HTTP/2 connection. One goroutine reads frames and never waits for a stream. Another
// writes the frames that streams have queued.
type Conn struct {
	conn         net.Conn
	in           *bufio.Reader
	framer       *http2.Framer // reads from in; writes to out, which requires mu
	server       *server       // nil on the client side
	streamWindow int           // initial receive window of a stream
	idleTimeout  time.Duration
	ready        chan struct{} // closed when the peer's first SETTINGS have been applied

	mu         sync.Mutex         // guards the fields below, server and all streams
	streams    map[uint32]*Stream // open and half-closed streams
	lastID     uint32             // highest stream ID used so far
	lastReset  uint32             // highest stream ID reset by this side
	resetsSent int                // client side only; see resetBudget
	exclusive  bool               // the newest stream does not share the connection
	draining   bool               // no new streams; close after the last one
	closing    bool               // the writer exits once out is empty
	idleSince  time.Time
	idleTimer  *time.Timer

	gotSettings    bool
	peerMaxStreams int
	peerWindow     int64 // initial send window of a stream
	sendWindow     int64
	recvWindow     receiveWindow

	out         outbox
	batches     uint64    // number of writes to conn that have been started
	senders     []*Stream // streams waiting for sendWindow or for space in out, oldest first
	encoder     *hpack.Encoder
	headerBlock bytes.Buffer // output of encoder
}

func newConn(conn net.Conn, readBuffer int, idleTimeout time.Duration) *Conn {
	c := &Conn{
		conn: conn, in: bufio.NewReaderSize(conn, readBuffer), ready: make(chan struct{}),
		streams: map[uint32]*Stream{}, idleTimeout: idleTimeout, idleSince: time.Now(),
		peerWindow: defaultWindow, sendWindow: defaultWindow,
	}
	c.out.changed.L = &c.mu
	c.encoder = hpack.NewEncoder(&c.headerBlock)
	c.framer = http2.NewFramer(&c.out, c.in)
	c.framer.ReadMetaHeaders = hpack.NewDecoder(defaultTableSize, nil)
	c.framer.MaxHeaderListSize = 2 * http1.MaxHeaderBytes // a moderate excess fails only its own stream
	c.framer.SetMaxReadFrameSize(frameSize)
	c.framer.SetReuseFrames()
	return c
}

// queueSettings announces this side's settings and receive windows.
func (c *Conn) queueSettings(streamWindow, connWindow int, extra http2.Setting) {
	c.streamWindow, c.recvWindow.available = streamWindow, connWindow
	_ = c.framer.WriteSettings(extra,
		http2.Setting{ID: http2.SettingInitialWindowSize, Val: uint32(streamWindow)},
		http2.Setting{ID: http2.SettingMaxHeaderListSize, Val: c.framer.MaxHeaderListSize})
	_ = c.framer.WriteWindowUpdate(0, uint32(connWindow-defaultWindow))
}

// Run serves the connection until it has failed or shut down and all handlers have returned. The
// caller must then close the underlying connection.
func (c *Conn) Run() {
	if c.server != nil {
		if !c.readPreface() {
			return
		}
		defer c.server.handlers.Wait()
	}
	c.mu.Lock()
	c.idleTimer = time.AfterFunc(c.idleTimeout, c.checkIdle)
	c.mu.Unlock()
	var writer sync.WaitGroup
	writer.Go(c.writeLoop)
	defer writer.Wait()
	var err error
	defer func() { c.fail(err) }() // also after a panic, so that the waits above end
	for err == nil {
		err = c.readFrame()
	}
}

// fail ends the connection and all its streams.
func (c *Conn) fail(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.idleTimer.Stop()
	if c.server == nil {
		c.out.take() // requests reported as unprocessed must never be sent
	}
	err := fmt.Errorf("HTTP/2 connection lost: %v", cause) //nolint:errorlint // a wrapped io.EOF would read as a complete body
	if code, ok := errors.AsType[http2.ConnectionError](cause); ok {
		c.queueGoAway(http2.ErrCode(code))
		err = fmt.Errorf("%w: %w", ErrProtocol, cause)
		if !c.gotSettings {
			err = ErrNotHTTP2
		}
	}
	for _, s := range c.streams {
		if c.server == nil && s.batch == c.batches {
			s.abort(errors.Join(ErrUnprocessed, err))
		} else {
			s.abort(err)
		}
	}
	c.drain()
	_ = c.conn.SetWriteDeadline(time.Now().Add(closeTimeout))
}

// Shutdown closes the connection once its streams have ended. It does not wait. A server connection
// that has not had a request yet still serves one.
func (c *Conn) Shutdown() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.server != nil && c.lastID == 0 {
		c.server.shutdownPending = true
		return
	}
	c.shutdown()
}

func (c *Conn) shutdown() {
	if c.server != nil {
		c.announceShutdown()
	} else {
		c.drain()
	}
}

// drain stops new streams, and ends the connection if it has none.
func (c *Conn) drain() {
	c.draining = true
	if len(c.streams) == 0 {
		c.closing = true
		c.out.changed.Signal()
	}
}

func (c *Conn) queueGoAway(code http2.ErrCode) {
	var lastAccepted uint32
	if c.server != nil {
		lastAccepted = c.server.lastAccepted
	}
	_ = c.framer.WriteGoAway(lastAccepted, code, nil)
}

// checkIdle shuts down a connection that has had no streams for idleTimeout.
func (c *Conn) checkIdle() {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch remaining := c.idleTimeout - time.Since(c.idleSince); {
	case c.draining:
	case len(c.streams) > 0:
		c.idleTimer.Reset(c.idleTimeout)
	case remaining > 0:
		c.idleTimer.Reset(remaining)
	default:
		c.shutdown()
	}
}

func (c *Conn) addStream(id uint32) *Stream {
	s := &Stream{conn: c, id: id, batch: c.batches, sendWindow: c.peerWindow, remaining: http1.UnknownLength}
	s.changed.L, s.recvWindow.available = &c.mu, c.streamWindow
	c.streams[id] = s
	return s
}

// removeStream moves s to the closed state. Data that it has received can still be read.
func (c *Conn) removeStream(s *Stream) {
	delete(c.streams, s.id)
	if c.server != nil {
		c.requestEnded(s)
	}
	if len(c.streams) == 0 {
		c.idleSince = time.Now()
	}
	if c.draining {
		c.drain()
	}
}
