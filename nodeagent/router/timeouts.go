package router

import (
	"cmp"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// Defaults of the limits that a route can set.
const (
	defaultIdleTimeout = 10 * time.Minute        // idle_timeout, unless the route's timeout is longer
	dialTimeout        = 1500 * time.Millisecond // connect_timeout; allows for one SYN retransmission, which takes a second
	replicaWaitTimeout = 10 * time.Second        // queue_timeout
)

// idleTimeout returns how long a client may pause an upload or a download, and how long a replica
// may leave an upload unread. It does not limit pauses in a replica's response.
func (x *exchange) idleTimeout() time.Duration {
	if x.route == nil {
		return defaultIdleTimeout
	}
	return cmp.Or(x.route.IdleTimeout, max(x.route.Timeout, defaultIdleTimeout))
}

// bodyDeadline returns the deadline for the next read of a request body, given when the body
// started and how many bytes have arrived.
func (x *exchange) bodyDeadline(start, now time.Time, received int64) time.Time {
	if rate := x.route.MinUploadRate; rate > 0 && received/rate < int64(now.Sub(start)/time.Second)+1 {
		now = start.Add(time.Duration(received/rate) * time.Second)
	}
	return now.Add(x.idleTimeout())
}

// setUserTimeout makes the kernel close c if the peer is stalled for the given time. A peer is
// stalled if it does not acknowledge data or keeps its receive window closed. See TCP_USER_TIMEOUT
// in tcp(7).
func setUserTimeout(c syscall.Conn, timeout time.Duration) {
	const maxMilliseconds = 1<<31 - 1
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(min(timeout.Milliseconds(), maxMilliseconds)))
		})
	}
}

// tcpInfo returns the kernel's statistics for c, or nil if c is closed.
func tcpInfo(c syscall.Conn) (info *unix.TCPInfo) {
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) {
			if got, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
				info = got
			}
		})
	}
	return info
}

// closeWhenUnreachable watches c until it is closed, and closes it if the peer's kernel stops
// responding. It complements a long TCP_USER_TIMEOUT, which cannot tell a lost node from an
// application that is slow to read.
func closeWhenUnreachable(c *net.TCPConn) {
	const maxUnacknowledged = 5 // consecutive retransmissions, or keepalive and zero-window probes
	time.AfterFunc(upstreamDeadTimeout, func() {
		switch info := tcpInfo(c); {
		case info == nil:
		case max(info.Retransmits, info.Probes) >= maxUnacknowledged:
			_ = c.Close()
		default:
			closeWhenUnreachable(c)
		}
	})
}
