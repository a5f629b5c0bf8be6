package h2

import (
	"io"
	"net"
	"slices"
	"strconv"
	"sync"
	"time"

	"golang.org/x/net/http2"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

const (
	// Receive windows for request bodies. The connection's window bounds a client's memory use. It
	// covers those of all streams, so that unread bodies cannot block one that is being read.
	serverStreamWindow = 64 << 10
	maxStreamGrowth    = 1 << 20 // see growRecvWindow
	maxConnGrowth      = 4 << 20
	serverConnWindow   = maxStreams*serverStreamWindow + maxConnGrowth

	// maxResets is how far reset streams can outnumber completed ones before the client has to
	// reconnect. It limits the rapid reset attack (CVE-2023-44487).
	maxResets = 4 * maxStreams

	shutdownPingTimeout = 5 * time.Second
	lingerTimeout       = 500 * time.Millisecond
)

var shutdownPing = [8]byte([]byte("shutdown"))

// Handler serves a request in its own goroutine. The stream is closed when it returns.
type Handler func(*Stream, *Head)

// server is the state that only the server side of a connection has.
type server struct {
	handler  Handler
	handlers sync.WaitGroup
	running  int       // handlers, including those whose stream has been reset
	backlog  []*Stream // open streams that wait for a handler to return
	resets   int       // see maxResets
	growth   int       // sum of Stream.growth

	lastAccepted      uint32
	shutdownPending   bool // shut down after the first request
	shutdownAnnounced bool
}

// NewServer returns the server side of conn. The caller must call Run.
func NewServer(conn net.Conn, idleTimeout time.Duration, handler Handler) *Conn {
	c := newConn(conn, 4<<10, idleTimeout)
	c.server = &server{handler: handler}
	c.queueSettings(serverStreamWindow, serverConnWindow, http2.Setting{ID: http2.SettingMaxConcurrentStreams, Val: maxStreams})
	return c
}

func (c *Conn) readPreface() bool {
	var preface [len(http2.ClientPreface)]byte
	_ = c.conn.SetReadDeadline(time.Now().Add(headerTimeout))
	_, err := io.ReadFull(c.in, preface[:])
	_ = c.conn.SetReadDeadline(time.Time{})
	return err == nil && string(preface[:]) == http2.ClientPreface
}

// acceptStream handles the HEADERS frame that opens a stream.
func (c *Conn) acceptStream(f *http2.MetaHeadersFrame) {
	c.lastID = f.StreamID
	if c.draining || len(c.streams) >= maxStreams {
		c.queueReset(f.StreamID, http2.ErrCodeRefusedStream)
		return
	}
	c.server.lastAccepted = f.StreamID
	s := c.addStream(f.StreamID)
	s.gotHead, s.recvEnded = true, f.StreamEnded()
	switch {
	case tooLarge(f):
		c.encode(":status", "431")
		s.queueFields(nil, 0, true)
		s.reset(http2.ErrCodeNo, errStreamClosed)
	case !s.head.parseRequest(f) || f.Priority.StreamDep == s.id:
		s.reset(http2.ErrCodeProtocol, ErrProtocol)
	default:
		s.remaining = s.head.Length
		c.startHandler(s)
	}
	if c.server.shutdownPending {
		c.announceShutdown()
	}
}

func (c *Conn) startHandler(s *Stream) {
	if c.server.running == maxStreams {
		c.server.backlog = append(c.server.backlog, s)
		return
	}
	c.server.running++
	c.server.handlers.Add(1)
	go c.runHandlers(s)
}

// runHandlers serves s, and then the backlog.
func (c *Conn) runHandlers(s *Stream) {
	defer c.server.handlers.Done()
	for ; s != nil; s = c.nextRequest() {
		c.server.handler(s, &s.head)
		s.linger()
		s.Close()
	}
}

// linger gives a client that is still uploading time to read a complete response and end the stream.
// RFC 9113, section 8.1 allows an immediate reset, but curl 7.88 then discards the response.
func (s *Stream) linger() {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if !s.sendEnded || s.recvEnded {
		return
	}
	for deadline := time.Now().Add(lingerTimeout); s.err == nil && !s.recvEnded; {
		s.consumed(s.body.size)
		s.body = receiveBuffer{}
		if !s.wait(deadline) {
			return
		}
	}
}

func (c *Conn) nextRequest() *Stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.server.backlog) == 0 {
		c.server.running--
		return nil
	}
	s := c.server.backlog[0]
	c.server.backlog = slices.Delete(c.server.backlog, 0, 1)
	return s
}

// requestEnded is called when s has reached the closed state.
func (c *Conn) requestEnded(s *Stream) {
	srv := c.server
	if i := slices.Index(srv.backlog, s); i >= 0 {
		srv.backlog = slices.Delete(srv.backlog, i, i+1)
		s.discardBody()
	}
	if s.sendEnded {
		srv.resets = max(0, srv.resets-1)
	} else if srv.resets++; srv.resets > maxResets {
		c.stopAccepting(http2.ErrCodeEnhanceYourCalm)
	}
}

// announceShutdown tells the client to open no more streams. Requests that are already in transit
// are accepted for one more round trip (RFC 9113, section 6.8).
func (c *Conn) announceShutdown() {
	if c.server.shutdownAnnounced || c.draining {
		return
	}
	c.server.shutdownAnnounced = true
	_ = c.framer.WriteGoAway(maxStreamID, http2.ErrCodeNo, nil)
	_ = c.framer.WritePing(false, shutdownPing)
	time.AfterFunc(shutdownPingTimeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.stopAccepting(http2.ErrCodeNo)
	})
}

// stopAccepting sends the final GOAWAY. Streams that have been accepted continue.
func (c *Conn) stopAccepting(code http2.ErrCode) {
	if !c.draining {
		c.queueGoAway(code)
		c.drain()
	}
}

// WriteResponse queues a response head, with a Content-Length unless length is negative. If end is
// set, the response has neither body nor trailer. A 1xx response after the final one is dropped.
func (s *Stream) WriteResponse(status int, fields http1.Fields, length int64, end bool) error {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if err := s.awaitHeaderSpace(); err != nil || s.sentHead {
		return err
	}
	s.sentHead = status >= 200
	s.conn.encode(":status", strconv.Itoa(status))
	s.queueFields(fields, length, end)
	return nil
}
