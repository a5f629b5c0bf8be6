package router

import (
	"cmp"
	"errors"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// writeInformational forwards a 1xx response. 100 Continue is skipped because sendContinue handles
// it, and HTTP/1.0 clients get none (RFC 9110, section 15.2).
func (c *clientConn) writeInformational(h *http1.Head) error {
	if h.Status == 100 || c.x.HTTP10 {
		return nil
	}
	h.Length, h.Chunked = http1.UnknownLength, false
	_, err := c.conn.Write(http1.AppendResponse(nil, h, ""))
	return err
}

// writeResponse writes the response head and body, choosing the framing according to RFC 9112,
// section 6.
func (c *clientConn) writeResponse(x *exchange, resp *response) error {
	c.mu.Lock()
	c.expectContinue = false // a later 100 Continue would be read as the next response
	c.mu.Unlock()
	if timeout := x.idleTimeout(); timeout != cmp.Or(c.userTimeout, defaultIdleTimeout) {
		c.userTimeout = timeout
		setUserTimeout(c.tcp, timeout)
	}
	if resp.Status == 101 {
		return c.tunnel(x, resp)
	}
	b := bufferPool.Get().(*buffer)
	defer bufferPool.Put(b)

	h := resp.Head
	bodyless := !http1.HasBody(h.Status, x.Method)
	if bodyless && (h.Status < 200 || h.Status == 204) {
		h.Length = http1.UnknownLength
	} else if resp.body == nil && h.Length < 0 && !bodyless {
		h.Length = 0
	}
	if !h.Fields.Has("Date") { // RFC 9110, section 6.6.1
		h.Fields.Add("Date", time.Now().UTC().Format(http.TimeFormat))
	}
	h.Upgrade = ""
	h.Chunked = !bodyless && h.Length < 0 && !x.HTTP10
	c.closeAfter = c.closeAfter || !bodyless && h.Length < 0 && x.HTTP10 || resp.source == nil && !c.body.Done()
	connection := ""
	switch {
	case c.closeAfter:
		connection = "close"
	case x.HTTP10:
		connection = "keep-alive"
	}
	out := http1.AppendResponse(b[:0], h, connection)
	switch {
	case bodyless || resp.body == nil:
		return c.write(out)
	case h.Chunked:
		return c.writeChunked(x, resp, b, out)
	case h.Length < 0:
		return c.writeUntilClose(x, resp, b, out)
	}
	return c.writeFixedLength(x, resp, b[:], out)
}

// writeFixedLength writes a body that has a Content-Length. The out buffer holds the status line
// and headers, which have not been sent yet.
func (c *clientConn) writeFixedLength(x *exchange, resp *response, buf, out []byte) error {
	remaining := resp.Length
	body, _ := resp.body.(*http1.Body)
	if body != nil {
		buffered := body.TakeBuffered(max(0, len(buf)-len(out)))
		out, remaining, x.sent = append(out, buffered...), remaining-int64(len(buffered)), x.sent+int64(len(buffered))
	}
	if remaining > 0 && (resp.mayBlock() || len(out) > len(buf)/2) {
		if err := c.write(out); err != nil {
			return err
		}
		out = buf[:0]
	}
	if remaining >= largeBodySize && len(out) == 0 {
		if uc, ok := resp.source.(*upstreamConn); ok && body != nil && !c.secure && !uc.key.tls && !body.HasBuffered() {
			return c.splice(x, uc, remaining)
		}
		if large := c.frontend.getLargeBuffer(); large != nil {
			defer c.frontend.putLargeBuffer(large)
			buf, out = large[:len(large)-tlsOverhead], large[:0]
		}
	}
	for remaining > 0 {
		n, err := resp.body.Read(buf[len(out):])
		n = int(min(int64(n), remaining))
		out, remaining, x.sent = buf[:len(out)+n], remaining-int64(n), x.sent+int64(n)
		if err != nil && remaining > 0 {
			return c.flushAndFail(out, err)
		}
		if remaining > 0 {
			if err := c.write(out); err != nil {
				return err
			}
			out = buf[:0]
		}
	}
	return c.write(out)
}

// largeBodySize is the minimum size of a body that is copied in the kernel with splice(2). If
// splicing is not possible, for example with TLS, a large buffer is used instead.
const largeBodySize = 128 << 10

func (c *clientConn) splice(x *exchange, uc *upstreamConn, remaining int64) error {
	for remaining > 0 {
		n, err := c.tcp.ReadFrom(&io.LimitedReader{R: uc.TCPConn, N: remaining})
		remaining, x.sent = remaining-n, x.sent+n
		uc.body.Advance(n)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			err = uc.handleReadTimeout()
		} else if err == nil && remaining > 0 {
			err = io.ErrUnexpectedEOF
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// flushAndFail writes the pending bytes of a truncated response and returns err.
func (c *clientConn) flushAndFail(out []byte, err error) error {
	_ = c.write(out)
	return err
}

// writeChunked streams a body of unknown length with chunked encoding.
func (c *clientConn) writeChunked(x *exchange, resp *response, b *buffer, out []byte) error {
	body, _ := resp.body.(*http1.Body)
	if resp.mayBlock() || len(out) > len(b)/2 {
		if err := c.write(out); err != nil {
			return err
		}
		out = b[:0]
	}
	for {
		start := len(out)
		chunk := b[start : len(b)-len(lastChunk)]
		n, err := resp.body.Read(chunk[http1.ChunkPrefixLen : len(chunk)-http1.ChunkSuffixLen])
		x.sent += int64(n)
		if n > 0 {
			out = append(out, http1.FrameChunk(chunk[:http1.ChunkPrefixLen+n+http1.ChunkSuffixLen])...)
		}
		if body != nil && body.Done() {
			err = io.EOF
		}
		if errors.Is(err, io.EOF) {
			return c.write(http1.AppendLastChunk(out, resp.trailer()))
		}
		if err != nil {
			return c.flushAndFail(out, err)
		}
		if err := c.write(out); err != nil {
			return err
		}
		out = b[:0]
	}
}

const lastChunk = "0\r\n\r\n"

// writeUntilClose streams a body of unknown length to an HTTP/1.0 client. Closing the connection
// marks the end of the body.
func (c *clientConn) writeUntilClose(x *exchange, resp *response, b *buffer, out []byte) error {
	for {
		if err := c.write(out); err != nil {
			return err
		}
		n, err := resp.body.Read(b[:])
		out = b[:n]
		x.sent += int64(n)
		if errors.Is(err, io.EOF) {
			return c.write(out)
		}
		if err != nil {
			_ = c.tcp.SetLinger(0) // send RST, since FIN would look like a complete body
			defer c.tcp.Close()    // likewise for the TLS close_notify alert
			return c.flushAndFail(out, err)
		}
	}
}
