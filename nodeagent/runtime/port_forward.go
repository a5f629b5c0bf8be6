package runtime

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/util/tunnel"
	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

const forwardDialTimeout = 10 * time.Second

// forwardPort serves a tunnel to a TCP port of the container, until either ends.
func (l *life) forwardPort(ctx context.Context, port uint16, r io.Reader, w io.Writer) error {
	netNS, err := l.openProc(ctx, "ns/net")
	if err != nil {
		return err
	}
	defer netNS.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		defer cancel()
		select {
		case <-l.ended:
			_ = sleep.For(ctx, lastOutput) // its last responses may still be in transit
		case <-ctx.Done():
		}
	}()
	tunnel.Serve(ctx, r, w, func(ctx context.Context) (conn tunnel.Conn, err error) {
		if l.over() {
			return nil, errExited
		}
		err = namespace.Enter(fmt.Sprintf("/proc/self/fd/%d", netNS.Fd()), func() (err error) {
			conn, err = dialOwnPort(ctx, port)
			return err
		})
		return conn, err
	})
	return nil
}

// dialOwnPort tries each address of the calling thread's network namespace, starting with loopback.
func dialOwnPort(ctx context.Context, port uint16) (tunnel.Conn, error) {
	addresses, err := net.InterfaceAddrs()
	if err != nil {
		return nil, err
	}
	dialer := net.Dialer{Timeout: forwardDialTimeout}
	failure := fmt.Errorf("nothing is listening on port %d in the container", port)
	for _, address := range addresses {
		prefix, err := netip.ParsePrefix(address.String())
		if err != nil || prefix.Addr().IsLinkLocalUnicast() {
			continue
		}
		// For a single IP address, the socket is created on this thread.
		conn, err := dialer.DialTCP(ctx, "tcp", netip.AddrPort{}, netip.AddrPortFrom(prefix.Addr(), port))
		if err == nil {
			return conn, nil
		}
		if !errors.Is(err, unix.ECONNREFUSED) {
			failure = err
		}
	}
	return nil, failure
}
