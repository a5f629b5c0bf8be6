package router

import (
	"errors"
	"io"
	"os"

	"github.com/gitswarm/gitswarm/internal/http1"
)

// tell passes on an answer that another one follows.
func (c *connection) tell(h *http1.Head) error {
	if h.Status == 100 {
		return nil
	}
	h.Length, h.Chunked = http1.Unknown, false
	_, err := c.conn.Write(http1.AppendAnswer(nil, h, ""))
	return err
}

// answer sends an answer with its body. What follows from how the body's length is known is
// in RFC 9112, section 6.
func (c *connection) answer(x *exchange, a *answer) error {
	c.mu.Lock()
	c.expects = false // a 100 after this would be taken for the next answer
	c.mu.Unlock()
	if a.Status == 101 {
		return c.tunnel(x, a)
	}
	b := buffers.Get().(*buffer)
	defer buffers.Put(b)

	h := a.Head
	bodyless := !http1.HasBody(h.Status, x.Method)
	if bodyless && (h.Status < 200 || h.Status == 204) {
		h.Length = http1.Unknown
	} else if a.body == nil && h.Length < 0 && !bodyless {
		h.Length = 0
	}
	h.Upgrade = ""
	h.Chunked = !bodyless && h.Length < 0 && !x.Old
	c.ends = c.ends || !bodyless && h.Length < 0 && x.Old || a.from == nil && !c.body.Done()
	connection := ""
	switch {
	case c.ends:
		connection = "close"
	case x.Old:
		connection = "keep-alive"
	}
	out := http1.AppendAnswer(b[:0], h, connection)
	switch {
	case bodyless || a.body == nil:
		return c.send(out)
	case h.Chunked:
		return c.sendPieces(x, a, b, out)
	case h.Length < 0:
		return c.sendOpen(x, a, b, out)
	}
	return c.sendSized(x, a, b[:], out)
}

// sendSized sends a body whose length the head says.
func (c *connection) sendSized(x *exchange, a *answer, room, out []byte) error {
	left := a.Length
	from, _ := a.body.(*http1.Body)
	if from != nil {
		ready := from.Ready(max(0, len(room)-len(out)))
		out, left, x.sent = append(out, ready...), left-int64(len(ready)), x.sent+int64(len(ready))
	}
	if left > 0 && (a.mayWait() || len(out) > len(room)/2) {
		if err := c.send(out); err != nil {
			return err
		}
		out = room[:0]
	}
	if left >= long && len(out) == 0 {
		if l, is := a.from.(*link); is && from != nil && !c.secure && !from.Waiting() {
			return c.splice(x, l, left)
		}
		if more := c.front.takeLarge(); more != nil {
			defer c.front.returnLarge(more)
			room, out = more[:len(more)-forRecords], more[:0]
		}
	}
	for left > 0 {
		n, err := a.body.Read(room[len(out):])
		n = int(min(int64(n), left))
		out, left, x.sent = room[:len(out)+n], left-int64(n), x.sent+int64(n)
		if err != nil && left > 0 {
			return c.sendRest(out, err)
		}
		if left > 0 {
			if err := c.send(out); err != nil {
				return err
			}
			out = room[:0]
		}
	}
	return c.send(out)
}

// long is from which length on the kernel passes a body on by itself (splice(2)). With TLS it
// is sent in large parts.
const long = 128 << 10

func (c *connection) splice(x *exchange, l *link, left int64) error {
	for left > 0 {
		n, err := c.tcp.ReadFrom(&io.LimitedReader{R: l.TCPConn, N: left})
		left, x.sent = left-n, x.sent+n
		l.body.Passed(n)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = l.paused()
		} else if err == nil && left > 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// sendRest sends what there is of an answer that breaks off.
func (c *connection) sendRest(out []byte, err error) error {
	_ = c.send(out)
	return err
}

// sendPieces sends a body of unknown length as it comes.
func (c *connection) sendPieces(x *exchange, a *answer, b *buffer, out []byte) error {
	from, _ := a.body.(*http1.Body)
	if a.mayWait() || len(out) > len(b)/2 {
		if err := c.send(out); err != nil {
			return err
		}
		out = b[:0]
	}
	for {
		begin := len(out)
		piece := b[begin : len(b)-len(end)]
		n, err := a.body.Read(piece[http1.BeforePiece : len(piece)-http1.AfterPiece])
		x.sent += int64(n)
		if n > 0 {
			out = append(out, http1.Piece(piece[:http1.BeforePiece+n+http1.AfterPiece])...)
		}
		if from != nil && from.Done() {
			err = io.EOF
		}
		if errors.Is(err, io.EOF) {
			return c.send(http1.AppendEnd(out, a.lastFields()))
		}
		if err != nil {
			return c.sendRest(out, err)
		}
		if err := c.send(out); err != nil {
			return err
		}
		out = b[:0]
	}
}

const end = "0\r\n\r\n"

// sendOpen sends a body that ends with the connection, to clients of HTTP/1.0.
func (c *connection) sendOpen(x *exchange, a *answer, b *buffer, out []byte) error {
	for {
		if err := c.send(out); err != nil {
			return err
		}
		n, err := a.body.Read(b[:])
		out = b[:n]
		x.sent += int64(n)
		if errors.Is(err, io.EOF) {
			return c.send(out)
		}
		if err != nil {
			_ = c.tcp.SetLinger(0) // else it would look like the end
			return c.sendRest(out, err)
		}
	}
}
