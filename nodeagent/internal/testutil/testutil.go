// Package testutil keeps tests that use real sockets or processes independent of the machine's
// load. It is not for code that can run under testing/synctest, which needs no polling.
package testutil

import (
	"net/netip"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// Await polls until done returns true, and fails the test if that takes longer than a minute.
func Await(t testing.TB, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for " + what)
		}
	}
}

// Blocked returns how many goroutines are waiting in a select statement of the given function,
// such as "router.(*exchange).waitFor". It also counts those of parallel tests.
func Blocked(function string) (n int) {
	stacks := make([]byte, 16<<20)
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		state, frames, _ := strings.Cut(stack, "\n")
		if strings.Contains(state, "[select") && strings.Contains(frames, function+"(") {
			n++
		}
	}
	return n
}

// ReservePort returns a loopback address that refuses TCP connections until a listener with
// SO_REUSEADDR, such as net.Listen's, is opened on it. Unlike the port of a closed listener, the
// kernel does not assign it to any other socket before the test ends. It is reserved on all IPv4
// addresses, because other tests use the same numbers on 127.0.0.2 and above.
func ReservePort(t testing.TB) netip.AddrPort {
	t.Helper()
	must := func(err error) {
		if err != nil {
			t.Fatalf("reserve port: %v", err)
		}
	}
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	must(err)
	t.Cleanup(func() { _ = unix.Close(fd) })
	must(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
	must(unix.Bind(fd, &unix.SockaddrInet4{}))
	bound, err := unix.Getsockname(fd)
	must(err)
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), uint16(bound.(*unix.SockaddrInet4).Port))
}
