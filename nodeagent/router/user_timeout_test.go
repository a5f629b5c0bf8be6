package router

import (
	"maps"
	"slices"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func wantUserTimeout(t *testing.T, c syscall.Conn, want time.Duration) {
	t.Helper()
	raw, err := c.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	got := 0
	_ = raw.Control(func(fd uintptr) { got, err = unix.GetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT) })
	if err != nil || got != int(want.Milliseconds()) {
		t.Errorf("TCP_USER_TIMEOUT = %d ms, %v; want %s", got, err, want)
	}
}

func TestUpstreamConnectionHasUserTimeout(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, nil, startUpstream(t, respondWith("hello")))
	h.getAndRelease()
	uc := h.onlyReplica().conns.get(connKey{}, 0)
	defer uc.Close()
	wantUserTimeout(t, uc, upstreamDeadTimeout)
}

// The kernel's timeout is the only limit on a client that stops reading its response.
func TestClientConnectionHasUserTimeout(t *testing.T) {
	h := newHarness(t)
	if _, err := requestOn(dialRouter(t, h.plain)); err != nil { //nolint:bodyclose // closed by requestOn
		t.Fatal(err)
	}
	h.frontend.mu.Lock()
	clients := slices.Collect(maps.Keys(h.clients))
	h.frontend.mu.Unlock()
	wantUserTimeout(t, clients[0].tcp, defaultIdleTimeout)
}

func TestListenersDoNotUseMPTCP(t *testing.T) {
	d, protocol := newFakeDaemon(t), 0
	d.keeper.Socket(httpSocketPrefix+d.plain, func(fd int) { protocol, _ = unix.GetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_PROTOCOL) })
	if protocol != unix.IPPROTO_TCP {
		t.Errorf("listener has protocol %d, want TCP, which supports TCP_USER_TIMEOUT", protocol)
	}
}
