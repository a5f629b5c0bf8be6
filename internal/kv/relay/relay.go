// Package relay connects a container's HTTP clients to the node's daemon, and keeps their connections
// open while the daemon restarts. Consul's clients give up a lock when the request that watches it
// fails, so that request has to outlive the daemon.
//
// The relay runs in the container's shim, which is never upgraded, so it does not parse HTTP. It
// forwards the client's bytes after a preamble, and the daemon sends responses back in frames.
package relay

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/rawio"
)

// Frame is the first byte of a frame. The payload's length follows in four bytes.
type Frame byte

// The frames that the daemon sends.
const (
	Response Frame = 'R' // the complete response to everything that the client has sent
	Interim  Frame = 'I' // a response that does not end the request, such as 100 Continue; empty as a heartbeat
	Last     Frame = 'L' // the rest of a response, after which the connection is closed
	Restart  Frame = 'S' // the daemon is stopping, and has not executed the pending request
)

// Header returns the start of a frame with a payload of the given size.
func (f Frame) Header(size int) []byte {
	return binary.BigEndian.AppendUint32([]byte{byte(f)}, uint32(size))
}

// HeartbeatInterval is how often the daemon sends a frame on an otherwise silent connection. It
// sends the first before it reads anything, so without one it has certainly executed nothing.
const HeartbeatInterval = 3 * time.Second

const (
	// daemonTimeout is how long the daemon can be stopped or hung before requests fail. A lock's
	// holder must find out before its session expires.
	daemonTimeout = 10 * time.Second
	dialInterval  = 50 * time.Millisecond

	bufferSize = 4 << 10
	maxConns   = 1024    // per container; more wait in the kernel's queue
	maxPending = 2 << 20 // bytes of a request; more than the daemon accepts
)

// Preamble is the first line that the relay sends on a connection to the daemon.
type Preamble struct {
	Task     string
	Replayed bool // an earlier daemon may already have executed the first request
}

// ReadPreamble reads the first line of a connection from the relay.
func ReadPreamble(from *bufio.Reader) (Preamble, error) {
	line, err := from.ReadSlice('\n')
	if err != nil {
		return Preamble{}, fmt.Errorf("read preamble: %w", err)
	}
	replayed, task, _ := strings.Cut(strings.TrimSuffix(string(line), "\n"), " ")
	return Preamble{Task: task, Replayed: replayed != "false"}, nil
}

// Conn is a connection to the daemon. A half-close signals that the client sends no more.
type Conn interface {
	net.Conn
	CloseWrite() error
}

// Serve relays a task's connections to the daemon until the listener is closed.
func Serve(listener net.Listener, task string, dialDaemon func() (Conn, error)) {
	slots := make(chan struct{}, maxConns)
	for {
		slots <- struct{}{}
		client, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		go func() { // ends with the client's connection
			defer func() { <-slots }()
			if err == nil {
				s := &session{client: newLink(client), preamble: Preamble{Task: task}, dial: dialDaemon, sending: make(chan struct{}, 1)}
				s.run()
			}
		}()
		if err != nil { // out of file descriptors
			time.Sleep(dialInterval)
		}
	}
}

// link is a connection with cheaper reads and writes. One of each may run at a time.
type link[C net.Conn] struct {
	io.ReadWriter
	conn C
}

func newLink[C net.Conn](conn C) *link[C] { return &link[C]{rawio.For(conn), conn} }

// session is one connection of a client, across any number of daemons.
type session struct {
	client   *link[net.Conn]
	preamble Preamble
	dial     func() (Conn, error)

	// sending is a lock that orders the writes to the daemon. It is separate from mu because such a
	// write blocks while the daemon does not read, and responses must still get through. It is a channel
	// because testing/synctest does not advance its clock while a goroutine waits for a mutex.
	sending chan struct{}

	mu         sync.Mutex
	daemon     *link[Conn] // nil until the first connection
	pending    []byte      // what the client has sent since the last response
	clientDone bool
}

func (s *session) run() {
	defer func() { _ = s.client.conn.Close() }()
	go s.forwardRequests() // ends when the client's connection is closed
	for lastFrame := time.Now(); time.Since(lastFrame) < daemonTimeout; time.Sleep(dialInterval) {
		conn, err := s.dial()
		if err != nil {
			continue
		}
		var attaching sync.WaitGroup
		daemon, preamble := newLink(conn), s.preamble
		attaching.Go(func() { s.attach(daemon, preamble) }) // ends at the latest when daemon is closed
		frame, err := s.forwardResponses(daemon, &lastFrame)
		_ = conn.Close()
		attaching.Wait() // or it could replace the next connection with this one
		pending, clientDone := s.state()
		if frame == Last || clientDone && !pending {
			return
		}
		if errors.Is(err, os.ErrDeadlineExceeded) {
			break
		}
		s.preamble.Replayed = s.preamble.Replayed || pending && (frame == Response || frame == Interim)
	}
	if pending, _ := s.state(); pending {
		const text = "the gitswarm daemon on this node is not responding\n"
		_, _ = fmt.Fprintf(s.client, "HTTP/1.1 500 Internal Server Error\r\nConnection: close\r\nContent-Length: %d\r\n\r\n%s", len(text), text)
	}
}

func (s *session) state() (pending, clientDone bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.pending) > 0, s.clientDone
}

// attach sends the pending request to a new daemon, and directs all further bytes there.
func (s *session) attach(daemon *link[Conn], preamble Preamble) {
	s.sending <- struct{}{}
	defer func() { <-s.sending }()
	s.mu.Lock()
	s.daemon = daemon
	data, clientDone := append(fmt.Appendf(nil, "%t %s\n", preamble.Replayed, preamble.Task), s.pending...), s.clientDone
	s.mu.Unlock()
	send(daemon, data, clientDone)
}

// forwardRequests copies the client's bytes to the daemon, and keeps them until they have a response.
func (s *session) forwardRequests() {
	for buffer := make([]byte, bufferSize); ; {
		n, err := s.client.Read(buffer)
		s.sending <- struct{}{}
		s.mu.Lock()
		s.pending = append(s.pending, buffer[:n]...)
		s.clientDone = err != nil || len(s.pending) > maxPending
		daemon, done := s.daemon, s.clientDone
		s.mu.Unlock()
		if daemon != nil {
			send(daemon, buffer[:n], done)
		}
		<-s.sending
		if done {
			_, _ = io.Copy(io.Discard, s.client) // a client that is still sending would not read the error
			return
		}
	}
}

// send ignores errors, because forwardResponses notices a closed connection.
func send(daemon *link[Conn], data []byte, last bool) {
	if len(data) > 0 {
		_, _ = daemon.Write(data)
	}
	if last {
		_ = daemon.conn.CloseWrite()
	}
}

// forwardResponses copies responses to the client until the daemon's connection ends. It returns the
// last frame, or 0 if the daemon never took the connection. After Last, the client's must end too.
func (s *session) forwardResponses(daemon *link[Conn], lastFrame *time.Time) (frame Frame, _ error) {
	from := bufio.NewReader(daemon)
	for header := make([]byte, 5); ; {
		_ = daemon.conn.SetReadDeadline(lastFrame.Add(daemonTimeout)) // on a closed connection, the read fails too
		if _, err := io.ReadFull(from, header); err != nil {
			return frame, err
		}
		*lastFrame = time.Now()
		frame = Frame(header[0])
		if frame == Response {
			s.mu.Lock()
			s.pending, s.preamble.Replayed = s.pending[:0], false
			if cap(s.pending) > bufferSize {
				s.pending = nil
			}
			s.mu.Unlock()
		}
		if err := copyPayload(s.client, from, int(binary.BigEndian.Uint32(header[1:]))); err != nil {
			return Last, err
		}
		if frame == Last || frame == Restart {
			return frame, nil
		}
	}
}

// copyPayload writes directly from the reader's buffer, so an idle connection needs no other.
func copyPayload(to io.Writer, from *bufio.Reader, size int) error {
	for size > 0 {
		chunk, err := from.Peek(min(size, from.Size()))
		if err != nil {
			return err
		}
		if _, err := to.Write(chunk); err != nil {
			return err
		}
		_, _ = from.Discard(len(chunk)) // cannot fail after Peek
		size -= len(chunk)
	}
	return nil
}
