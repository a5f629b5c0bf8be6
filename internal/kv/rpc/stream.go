// Package rpc carries requests for the key-value store from a node to the leader. All containers of a
// node share one connection, on which requests are multiplexed and can be canceled.
//
// The package does not authenticate. The caller supplies connections whose peer is already known.
package rpc

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"

	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Upper bounds of an encoded message, in bytes.
const (
	maxRequestSize  = 4 * swarm.MaxKVValueSize
	maxResponseSize = 2 * swarm.MaxKVTotalSize
)

// message is sent as a 4-byte length followed by CBOR. A message with only an ID cancels that
// request. One without an ID is a ping, which the server echoes.
type message struct {
	ID       uint64       `cbor:"1,keyasint,omitempty"`
	Request  *kv.Request  `cbor:"2,keyasint,omitempty"`
	Response *kv.Response `cbor:"3,keyasint,omitempty"`
	Error    *kv.Error    `cbor:"4,keyasint,omitempty"`

	// Draining signals that the server is stopping. The client sends no more requests, and closes the
	// connection once its writes have responses, so that no write has an unknown outcome.
	Draining bool `cbor:"5,keyasint,omitempty"`
}

// stream is one end of a connection.
type stream struct {
	conn     net.Conn
	outgoing chan message
	closed   chan struct{}
	close    func()
}

func newStream(conn net.Conn) *stream {
	s := &stream{conn: conn, outgoing: make(chan message, 256), closed: make(chan struct{})}
	s.close = sync.OnceFunc(func() { close(s.closed) })
	return s
}

// run exchanges messages until the connection fails or close is called.
func (s *stream) run(from io.Reader, maxSize uint32, handle func(message)) {
	var wg sync.WaitGroup
	wg.Go(func() {
		defer s.close()
		_ = s.writeAll() // each request learns from closed that the connection failed
	})
	wg.Go(func() {
		defer s.close()
		_ = readAll(bufio.NewReader(from), maxSize, handle)
	})
	<-s.closed
	if secure, ok := s.conn.(interface{ NetConn() net.Conn }); ok {
		_ = secure.NetConn().Close() // closing TLS would wait for an unresponsive peer
	}
	_ = s.conn.Close()
	wg.Wait()
}

// send queues a message. It reports false if the stream closes or cancel is closed first.
func (s *stream) send(m message, cancel <-chan struct{}) bool {
	select {
	case <-s.closed:
		return false
	default:
	}
	select {
	case s.outgoing <- m:
		return true
	case <-s.closed:
	case <-cancel:
	}
	return false
}

// trySend queues a message unless the queue is full.
func (s *stream) trySend(m message) {
	select {
	case s.outgoing <- m:
	default:
	}
}

// writeAll flushes only when the queue is empty, so concurrent requests share a system call.
func (s *stream) writeAll() error {
	to := bufio.NewWriterSize(s.conn, 16<<10)
	for {
		select {
		case m := <-s.outgoing:
			data, err := codec.Encode(m)
			if err != nil {
				return err
			}
			_, _ = to.Write(binary.BigEndian.AppendUint32(to.AvailableBuffer(), uint32(len(data)))) // the next call returns the error
			if _, err = to.Write(data); err == nil && s.isIdle() {
				err = to.Flush()
			}
			if err != nil {
				return err
			}
		case <-s.closed:
			return nil
		}
	}
}

// isIdle reports whether no message follows. It first yields, because the scheduler runs the writer
// right after the first sender, ahead of others that are ready to send.
func (s *stream) isIdle() bool {
	if len(s.outgoing) == 0 {
		runtime.Gosched()
	}
	return len(s.outgoing) == 0
}

func readAll(from io.Reader, maxSize uint32, handle func(message)) error {
	for header := make([]byte, 4); ; {
		if _, err := io.ReadFull(from, header); err != nil {
			return err
		}
		size := binary.BigEndian.Uint32(header)
		if size > maxSize {
			return fmt.Errorf("message of %d bytes is too large", size)
		}
		data := make([]byte, size)
		if _, err := io.ReadFull(from, data); err != nil {
			return err
		}
		var m message
		if err := codec.Decode(data, &m); err != nil {
			return err
		}
		handle(m)
	}
}

// observedReader calls onRead after each read that returned data. A large message proves that the
// peer is alive long before it is complete.
type observedReader struct {
	io.Reader
	onRead func()
}

func (r observedReader) Read(p []byte) (int, error) {
	n, err := r.Reader.Read(p)
	if n > 0 {
		r.onRead()
	}
	return n, err
}
