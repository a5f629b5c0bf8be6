// Package addresses lists the host's IP addresses and routes, and watches for address changes. It
// never modifies them.
package addresses

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Local is a host IP address and the name of its link.
type Local struct {
	Link string
	IP   netip.Addr
}

// maxDumpAttempts limits retries of a netlink dump that was interrupted by a concurrent change.
const maxDumpAttempts = 20

// List returns the host's addresses in kernel order, except that temporary (RFC 8981) and
// deprecated addresses come last because they are short-lived. It reads all links with a single
// netlink dump. A node has several links per stack, and querying one link costs as much as querying
// all of them. The floating IP is left out.
func List() ([]Local, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list host interfaces: %w", err)
	}
	names := make(map[int]string, len(links))
	for _, link := range links {
		names[link.Index] = link.Name
	}
	found, err := dump()
	if err != nil {
		return nil, err
	}
	const transient = unix.IFA_F_TEMPORARY | unix.IFA_F_DEPRECATED
	var all, last []Local
	for _, address := range found {
		name, known := names[address.LinkIndex]
		ip, ok := netip.AddrFromSlice(address.IP)
		switch ip = ip.Unmap(); {
		case !ok || !known: // the link was created after the links were listed
		case IsFloating(address):
		case ip.Is6() && address.Flags&transient != 0: // in IPv4 the first flag means "secondary"
			last = append(last, Local{Link: name, IP: ip})
		default:
			all = append(all, Local{Link: name, IP: ip})
		}
	}
	return append(all, last...), nil
}

func dump() ([]netlink.Addr, error) {
	found, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
	for attempt := 1; attempt < maxDumpAttempts && errors.Is(err, netlink.ErrDumpInterrupted); attempt++ {
		found, err = netlink.AddrList(nil, netlink.FAMILY_ALL)
	}
	if err != nil {
		return nil, fmt.Errorf("list host addresses: %w", err)
	}
	return found, nil
}

// preferPublic is IPV6_PREFER_SRC_PUBLIC from RFC 5014.
const preferPublic = 0x0002

// Source returns the source address that the host would use to reach the given host:port. It
// prefers stable addresses to temporary ones. The network must be "udp", "udp4" or "udp6". No
// packets are sent.
func Source(network, address string) (netip.Addr, bool) {
	dialer := net.Dialer{Control: func(_, _ string, conn syscall.RawConn) error {
		return conn.Control(func(fd uintptr) {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic) // fails for IPv4
		})
	}}
	conn, err := dialer.Dial(network, address)
	if err != nil {
		return netip.Addr{}, false
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).AddrPort().Addr().Unmap(), true
}

// OnlyOnOwnLinks reports whether ip is assigned only to links created by gitswarm. This is the case
// for a node's advertised address if no other link has it, for example behind NAT, because gitswarm
// then adds the address to one of its own links.
func OnlyOnOwnLinks(ip netip.Addr) bool {
	all, err := List()
	return err == nil && !slices.ContainsFunc(all, func(a Local) bool {
		if a.IP != ip {
			return false
		}
		link, err := netlink.LinkByName(a.Link)
		return err != nil || !strings.HasPrefix(link.Attrs().Alias, "gitswarm ")
	})
}
