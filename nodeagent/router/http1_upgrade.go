package router

import (
	"errors"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/http1"
)

// tunnel handles a protocol upgrade such as WebSocket. It forwards the 101 response and copies data
// in both directions until both sides are done.
func (c *clientConn) tunnel(x *exchange, resp *response) error {
	c.closeAfter = true
	upstream, buffered := resp.source.hijack()
	if upstream == nil {
		return errUnrequestedUpgrade
	}
	h := resp.Head
	h.Length, h.Chunked = http1.UnknownLength, false
	if _, err := c.conn.Write(append(http1.AppendResponse(nil, h, "Upgrade"), buffered...)); err != nil {
		return err
	}
	c.setReadDeadline(time.Time{})
	x.sent += int64(len(buffered))

	var wg sync.WaitGroup
	wg.Go(func() {
		x.received = relay(upstream, c.conn, c.in.Take(http1.MaxHeaderBytes))
	})
	x.sent += relay(c.conn, upstream, nil)
	wg.Wait()
	return nil
}

// relay writes any buffered bytes to dst and then copies from src until EOF. On EOF it closes only
// the write side of dst, so the other direction stays open until src is fully closed.
func relay(dst, src io.ReadWriteCloser, buffered []byte) (sent int64) {
	_, err := dst.Write(buffered)
	raw := rawConn(src)
	var buf []byte
	if raw == nil {
		buf = make([]byte, 4<<10)
	}
	for sent = int64(len(buffered)); err == nil; {
		var n int
		n, err = relayOnce(dst, src, raw, buf)
		sent += int64(n)
	}
	halfCloser, ok := dst.(interface{ CloseWrite() error })
	if !errors.Is(err, io.EOF) || !ok || halfCloser.CloseWrite() != nil {
		_, _ = dst.Close(), src.Close()
		return sent
	}
	if raw != nil && raw.Read(fullyClosed) == nil {
		_, _ = dst.Close(), src.Close()
	}
	return sent
}

// relayOnce waits for data on src and writes it to dst. If raw is not nil, no buffer is held while
// waiting.
func relayOnce(dst io.Writer, src io.Reader, raw syscall.RawConn, buf []byte) (int, error) {
	if raw != nil {
		if err := raw.Read(isReadable); err != nil {
			return 0, err
		}
		pooled := bufferPool.Get().(*buffer)
		defer bufferPool.Put(pooled)
		buf = pooled[:]
	}
	n, err := src.Read(buf)
	if n > 0 {
		if _, writeErr := dst.Write(buf[:n]); writeErr != nil {
			return n, writeErr
		}
	}
	return n, err
}

// rawConn returns a RawConn for polling conn. It returns nil if conn may buffer data internally, as
// TLS does.
func rawConn(conn any) syscall.RawConn {
	if c, ok := conn.(*net.TCPConn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}

// isReadable reports whether a socket has data to read or was closed by the peer.
func isReadable(fd uintptr) bool { return pollNow(fd, unix.POLLIN|unix.POLLRDHUP) }

// peerClosed reports whether the peer has closed its side of a socket, even if unread data remains.
func peerClosed(fd uintptr) bool { return pollNow(fd, unix.POLLRDHUP) }

// fullyClosed reports whether a socket is closed in both directions.
func fullyClosed(fd uintptr) bool { return pollNow(fd, 0) }

func pollNow(fd uintptr, events int16) bool {
	fds := []unix.PollFd{{Fd: int32(fd), Events: events}}
	n, err := unix.Poll(fds, 0)
	return err == nil && n > 0
}
