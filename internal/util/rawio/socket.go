// Package rawio reads and writes stream sockets with raw system calls, for proxies whose cost per
// message matters. It does not open or close connections.
package rawio

import (
	"errors"
	"io"
	"net"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Socket reads and writes a connection at a lower cost than package net. It does not announce
// its system calls to the Go scheduler, because they never block. The scheduler would hand the
// processor to another thread whenever a call takes 20 µs, which is usual for a write that the
// kernel delivers to a local container.
//
// One read and one write may run concurrently. The connection's deadlines apply.
type Socket struct {
	raw     syscall.RawConn
	in, out transfer

	// Callbacks for raw, bound once to avoid an allocation per call.
	receive, send, sendThenWait func(fd uintptr) (done bool)
}

// transfer is the state of a read or a write.
type transfer struct {
	data []byte
	n    int
	err  error
}

// For returns a Socket for c, or c itself if it has no file descriptor.
func For(c net.Conn) io.ReadWriter {
	file, ok := c.(syscall.Conn)
	if !ok {
		return c
	}
	s := new(Socket)
	s.Init(file)
	return s
}

// Init binds s to c. After that, s must not be copied.
func (s *Socket) Init(c syscall.Conn) {
	s.raw, _ = c.SyscallConn() // fails only for a nil connection
	s.receive = func(fd uintptr) bool {
		s.in.n, s.in.err = Receive(fd, s.in.data)
		return !errors.Is(s.in.err, unix.EAGAIN)
	}
	s.send = func(fd uintptr) bool {
		for s.out.err = nil; s.out.n < len(s.out.data) && s.out.err == nil; {
			n, err := socketCall(unix.SYS_SENDTO, fd, s.out.data[s.out.n:], unix.MSG_NOSIGNAL)
			s.out.n, s.out.err = s.out.n+n, err
		}
		return !errors.Is(s.out.err, unix.EAGAIN)
	}
	s.sendThenWait = func(fd uintptr) bool { return s.out.n > 0 || !s.send(fd) || s.out.err != nil }
}

// Receive reads from a non-blocking socket, and fails with EAGAIN if it has no data.
func Receive(fd uintptr, p []byte) (int, error) { return socketCall(unix.SYS_RECVFROM, fd, p, 0) }

// socketCall calls recvfrom or sendto on a non-blocking socket.
func socketCall(call, fd uintptr, p []byte, flags uintptr) (int, error) {
	for {
		n, _, errno := unix.RawSyscall6(call, fd, uintptr(unsafe.Pointer(unsafe.SliceData(p))), uintptr(len(p)), flags, 0, 0)
		if errno == 0 {
			return int(n), nil
		}
		if errno != unix.EINTR {
			return 0, errno
		}
	}
}

// Read implements io.Reader.
func (s *Socket) Read(p []byte) (int, error) {
	if len(p) == 0 {
		return 0, nil
	}
	s.in = transfer{data: p}
	n, err := s.in.finish(s.raw.Read(s.receive))
	if n == 0 && err == nil {
		return 0, io.EOF
	}
	return n, err
}

// Write implements io.Writer.
func (s *Socket) Write(p []byte) (int, error) {
	s.out = transfer{data: p}
	return s.out.finish(s.raw.Write(s.send))
}

// WriteRequest writes p and may then wait until more data arrives or the read deadline expires. That
// saves the read that would find no response yet. It counts as both a read and a write.
func (s *Socket) WriteRequest(p []byte) (int, error) {
	s.out = transfer{data: p}
	_ = s.raw.Read(s.sendThenWait) // the next read or write reports the error
	if s.out.n == len(p) || s.out.err != nil && !errors.Is(s.out.err, unix.EAGAIN) {
		return s.out.finish(nil)
	}
	return s.out.finish(s.raw.Write(s.send))
}

// finish releases the buffer and returns the result, given the error from waiting for the socket.
func (t *transfer) finish(waitErr error) (int, error) {
	if t.data = nil; waitErr != nil {
		return t.n, waitErr
	}
	return t.n, t.err
}
