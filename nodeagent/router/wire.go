package router

import (
	"crypto/tls"
	"net"
	"sync"
)

// wire is a client's connection as TLS and HTTP/2 get it. TLS writes each of its records by
// itself, and a write costs both kernels more than its bytes do: so wire can gather them.
type wire struct {
	*net.TCPConn
	client *connection
	said   []byte // what was read already

	mu       sync.Mutex // TLS also writes while it reads
	gathered []byte     // nil unless writes wait for flush
}

func (w *wire) Read(p []byte) (int, error) {
	if len(w.said) == 0 {
		return w.TCPConn.Read(p)
	}
	n := copy(p, w.said)
	w.said = w.said[n:]
	return n, nil
}

func (w *wire) Write(p []byte) (int, error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.gathered == nil {
		return w.TCPConn.Write(p)
	}
	w.gathered = append(w.gathered, p...)
	return len(p), nil
}

// gather has writes go into some memory, until flush.
func (w *wire) gather(into []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.gathered = into[:0]
}

// flush writes what was gathered.
func (w *wire) flush() error {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, err := w.TCPConn.Write(w.gathered)
	w.gathered = nil
	return err
}

// send sends a part of an answer at once, by one write.
func (c *connection) send(part []byte) error {
	secure, is := c.conn.(*tls.Conn)
	if !is {
		_, err := c.tcp.Write(part)
		return err
	}
	w := secure.NetConn().(*wire)
	if len(part) <= len(buffer{}) {
		room := recordBuffers.Get().(*records)
		defer recordBuffers.Put(room)
		w.gather(room[:])
	} else {
		room := largeBuffers.Get().(*large)
		defer largeBuffers.Put(room)
		w.gather(room[:])
	}
	_, err := secure.Write(part)
	if failed := w.flush(); err == nil {
		err = failed
	}
	return err
}
