package router

import (
	"crypto/tls"
	"net"
	"sync"
)

// batchConn is the client connection as seen by TLS and HTTP/2. It can combine several TLS records
// into one write. crypto/tls writes each record separately, and on both hosts the overhead of a
// write costs more than copying its bytes.
type batchConn struct {
	*net.TCPConn
	client   *clientConn
	buffered []byte // bytes already read from the socket

	mu    sync.Mutex // crypto/tls can also write during a Read
	batch []byte     // pending writes; nil when not batching
}

func (w *batchConn) Read(p []byte) (int, error) {
	if len(w.buffered) == 0 {
		return w.client.socket.Read(p)
	}
	n := copy(p, w.buffered)
	w.buffered = w.buffered[n:]
	return n, nil
}

func (w *batchConn) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.batch == nil {
		return w.client.socket.Write(p)
	}
	w.batch = append(w.batch, p...)
	return len(p), nil
}

// beginBatch collects subsequent writes in buf until flush is called.
func (w *batchConn) beginBatch(buf []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.batch = buf[:0]
}

// flush writes the batch and stops batching.
func (w *batchConn) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := w.client.socket.Write(w.batch)
	w.batch = nil
	return err
}

// write sends data to the client in a single write, even if it spans several TLS records.
func (c *clientConn) write(data []byte) error {
	tlsConn, ok := c.conn.(*tls.Conn)
	if !ok {
		_, err := c.socket.Write(data)
		return err
	}
	w := tlsConn.NetConn().(*batchConn)
	if len(data) <= len(buffer{}) {
		buf := recordBufferPool.Get().(*recordBuffer)
		defer recordBufferPool.Put(buf)
		w.beginBatch(buf[:])
	} else {
		buf := largeBufferPool.Get().(*largeBuffer)
		defer largeBufferPool.Put(buf)
		w.beginBatch(buf[:])
	}
	_, err := tlsConn.Write(data)
	if flushErr := w.flush(); err == nil {
		err = flushErr
	}
	return err
}
