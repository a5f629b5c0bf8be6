// Package tunnel multiplexes connections over one byte stream, such as an SSH session or an exec.
// Each connection has its own flow control and supports half-close. The package neither encrypts
// nor authenticates, and the serving side alone decides where connections lead.
package tunnel

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/libp2p/go-yamux/v5"

	"github.com/gitswarm/gitswarm/internal/util/shorten"
)

const (
	maxConns   = 512
	maxWindow  = 1 << 20 // bytes buffered per connection
	maxRefusal = 1 << 10
)

// Conn is a connection that supports half-close.
type Conn interface {
	net.Conn
	CloseWrite() error
}

// RefusedError says why the serving side could not connect to its destination.
type RefusedError string

func (e RefusedError) Error() string { return string(e) }

// ErrFull is returned by Dial when the tunnel is at its limit.
var ErrFull = errors.New("too many open connections")

func config(incoming uint32) *yamux.Config {
	c := yamux.DefaultConfig()
	c.MaxIncomingStreams, c.MaxStreamWindowSize = incoming, maxWindow
	c.ConnectionWriteTimeout = time.Minute // also bounds a keepalive, which queues behind data on a slow link
	c.LogOutput = io.Discard
	return c
}

// carry adapts a byte stream to a net.Conn whose Close interrupts reads and writes, as yamux
// requires. The goroutines end when the stream's owner closes it.
func carry(r io.Reader, w io.Writer) net.Conn {
	near, far := net.Pipe()
	relay := func(to io.Writer, from io.Reader) {
		_, _ = io.Copy(to, from) // closing the pipe reports the failure
		far.Close()
	}
	go relay(far, r)
	go relay(w, far)
	return near
}

// A Client opens connections through a tunnel.
type Client struct{ session *yamux.Session }

// NewClient starts the dialing side of a tunnel. It closes w when the tunnel ends.
func NewClient(r io.Reader, w io.WriteCloser) *Client {
	session, _ := yamux.Client(carry(r, w), config(0), nil) // fails only for an invalid configuration
	go func() {
		<-session.CloseChan()
		w.Close()
	}()
	return &Client{session}
}

// Close ends the tunnel and all its connections.
func (c *Client) Close() error { return c.session.Close() }

// Closed reports whether the tunnel has ended.
func (c *Client) Closed() bool { return c.session.IsClosed() }

// Dial returns once the serving side has connected to its destination.
func (c *Client) Dial(ctx context.Context) (Conn, error) {
	if c.session.NumStreams() >= maxConns {
		return nil, ErrFull
	}
	opened, err := c.session.OpenStream(ctx)
	if err != nil {
		return nil, err
	}
	conn := stream{opened}
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if err := readResult(conn); err != nil {
		conn.Close()
		return nil, err
	}
	return conn, nil
}

// readResult reads the start of a connection: a two-byte length and an error text, empty on success.
func readResult(r io.Reader) error {
	var size uint16
	if err := binary.Read(r, binary.BigEndian, &size); err != nil || size == 0 {
		return err
	}
	text := make([]byte, size)
	if _, err := io.ReadFull(r, text); err != nil {
		return err
	}
	return RefusedError(text)
}

func writeResult(w io.Writer, text string) {
	text = shorten.Prefix(text, maxRefusal)
	_, _ = w.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(text))), text...)) // the next read fails too
}

// stream closes like a socket: the peer can read what was sent, and its writes fail.
type stream struct{ *yamux.Stream }

func (s stream) Close() error {
	_ = s.CloseWrite() // fails if the peer has already reset it
	return s.Reset()
}

// Serve joins each connection of a Client to one from dial, until the tunnel or ctx ends.
func Serve(ctx context.Context, r io.Reader, w io.Writer, dial func(context.Context) (Conn, error)) {
	session, _ := yamux.Server(carry(r, w), config(2*maxConns), nil) // with room for connections that are closing
	var conns sync.WaitGroup
	defer conns.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { session.Close() })
	for {
		accepted, err := session.AcceptStream()
		if err != nil {
			return
		}
		conns.Go(func() {
			conn := stream{accepted}
			defer conn.Close()
			destination, err := dial(ctx)
			if err != nil {
				writeResult(conn, err.Error())
				return
			}
			writeResult(conn, "")
			Join(ctx, conn, destination)
		})
	}
}

// Join copies in both directions and passes on half-closes. It closes both connections when both
// directions have ended, when reading from either fails, or when ctx ends.
func Join(ctx context.Context, a, b Conn) {
	closeBoth := func() {
		a.Close()
		b.Close()
	}
	defer closeBoth()
	defer context.AfterFunc(ctx, closeBoth)()
	relay := func(to, from Conn) {
		// After a failed write, the other direction still delivers what that peer sent before it closed.
		source := &errorReader{Reader: from}
		if _, _ = io.Copy(to, source); source.failed {
			closeBoth()
		}
		_ = to.CloseWrite() // the peer may be gone
	}
	var other sync.WaitGroup
	other.Go(func() { relay(a, b) })
	relay(b, a)
	other.Wait()
}

// errorReader remembers whether a read failed, which io.Copy does not tell from a failed write.
type errorReader struct {
	io.Reader
	failed bool
}

func (r *errorReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	r.failed = err != nil && !errors.Is(err, io.EOF)
	return n, err
}
