package floatingip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/gitswarm/gitswarm/internal/floatingip/election"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	checkInterval = time.Second
	probeTimeout  = 2 * time.Second
	// failurePenalty is how long a node is passed over after it failed to take the address.
	failurePenalty = 2 * time.Minute
)

// health holds the results of checks that are too slow for the election loop.
type health struct {
	mu sync.Mutex
	observations
}

type observations struct {
	link      link
	linkErr   error
	routerErr error
	failure   error // of the command or the kernel
	failedAt  time.Time
	routed    bool
	idle      bool

	uplink             election.Uplink
	members, witnesses []string // see election.Node.Neighbors
}

func (h *health) update(change func(*observations)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	change(&h.observations)
}

func (h *health) get() observations {
	h.mu.Lock()
	defer h.mu.Unlock()
	if time.Since(h.failedAt) > failurePenalty {
		h.failure = nil
	}
	return h.observations
}

func (h *health) fail(err error) {
	h.update(func(o *observations) { o.failure, o.failedAt = err, time.Now() })
}

func (h *health) checkLink(s *settings) {
	found, err := findLink(s.ip, s.Options)
	if !errors.Is(err, netlink.ErrDumpInterrupted) {
		h.update(func(o *observations) { o.link, o.linkErr = found, err })
	}
}

func (h *health) checkUplink(p *uplinkProber, ip netip.Addr) {
	seen := h.get()
	uplink := p.probe(seen.link, ip, seen.members, seen.witnesses)
	h.update(func(o *observations) { o.uplink = uplink })
}

func (h *health) checkRouter(ctx context.Context, current func() *settings) {
	s := current()
	err := checkPorts(ctx, s.ip, s.Ports)
	if s == current() { // otherwise a port may have been closed on purpose
		h.update(func(o *observations) { o.routerErr = err })
	}
}

// checkPorts returns why the reverse proxy would not serve requests to ip.
func checkPorts(ctx context.Context, ip netip.Addr, ports []swarm.HostPort) error {
	loopback := netip.IPv6Loopback()
	if ip.Is4() {
		loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	for _, p := range ports {
		switch {
		case p.Publisher != "": // the kernel forwards it
		case p.Taken != "":
			return fmt.Errorf("the reverse proxy cannot listen on port %d: %s", p.Port.Published, p.Taken)
		case p.Port.Address != "":
			return fmt.Errorf("the reverse proxy listens only on %s. Remove the host from http_listen and https_listen", p.Port.Address)
		case !accepts(ctx, netip.AddrPortFrom(loopback, p.Port.Published)):
			return fmt.Errorf("the reverse proxy does not respond on port %d", p.Port.Published)
		}
	}
	return nil
}

// accepts reports whether a process serves a listening socket. The kernel completes the handshake even
// for a hung process, so the probe ends its side and waits for the server to do the same.
func accepts(ctx context.Context, address netip.AddrPort) bool {
	ctx, cancel := context.WithTimeout(ctx, probeTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialTCP(ctx, "tcp", netip.AddrPort{}, address)
	if err != nil {
		return false
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	if err = conn.CloseWrite(); err == nil {
		_, err = io.Copy(io.Discard, conn)
	}
	return err == nil
}
