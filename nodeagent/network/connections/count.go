package connections

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
)

// Count returns the number of established TCP connections from the given clients to the given
// ports, in the network namespace at path. It also enables keepalives on these connections, so that
// the kernel soon closes any that a network partition left half-open.
func Count(path string, ports []uint16, clients map[netip.Addr]bool) (count int, err error) {
	idle := map[string]bool{}
	err = eachEstablished(path, ports, func(s *netlink.Socket, _ *netlink.TCPInfo) {
		if client, _ := netip.AddrFromSlice(s.ID.Destination); clients[client.Unmap()] {
			count++
			if s.Timer == 0 || s.Expires > 1000 { // no timer is due within 1000 ms
				idle[fmt.Sprintf("socket:[%d]", s.INode)] = true
			}
		}
	})
	enableKeepalive(idle)
	return count, err
}

// requestDelay is how long a request may take to arrive.
const requestDelay = 250 * time.Millisecond

// Unanswered returns the number of connections to the given ports on which the client has spoken last, at least
// age ago. So it counts neither an idle keep-alive connection nor the later requests of a busy one.
func Unanswered(path string, ports []uint16, age time.Duration) (count int, err error) {
	err = eachEstablished(path, ports, func(_ *netlink.Socket, info *netlink.TCPInfo) {
		waited := time.Duration(info.Last_data_recv) * time.Millisecond
		waits := info.Last_data_recv < info.Last_data_sent && waited+requestDelay >= age
		if info.Data_segs_out == 0 { // both times begin with the connection, and may be in the same clock tick
			waits = info.Bytes_received > 0 || waited < requestDelay
		}
		if waits {
			count++
		}
	})
	return count, err
}

// eachEstablished visits the TCP connections to the given ports, in the network namespace at path.
func eachEstablished(path string, ports []uint16, visit func(*netlink.Socket, *netlink.TCPInfo)) error {
	ns, err := os.Open(path)
	if err != nil {
		return err
	}
	defer ns.Close()
	handle, err := netlink.NewHandleAt(netns.NsHandle(ns.Fd()), unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return err
	}
	defer handle.Close()
	for _, family := range families { // an IPv6 socket also accepts IPv4 clients
		sockets, err := handle.SocketDiagTCPInfo(uint8(family))
		if errors.Is(err, unix.ENOENT) { // the kernel lacks CONFIG_INET_DIAG
			return nil
		}
		if err != nil && !errors.Is(err, netlink.ErrDumpInterrupted) {
			return err
		}
		for _, s := range sockets {
			if socket := s.InetDiagMsg; socket.State == netlink.TCP_ESTABLISHED && slices.Contains(ports, socket.ID.SourcePort) {
				visit(socket, s.TCPInfo)
			}
		}
	}
	return nil
}

// enableKeepalive turns on aggressive TCP keepalives, so that the kernel closes half-open
// connections.
func enableKeepalive(sockets map[string]bool) {
	for _, s := range borrowAll(sockets) {
		for option, value := range map[int]int{unix.TCP_KEEPIDLE: 1, unix.TCP_KEEPINTVL: 1, unix.TCP_KEEPCNT: 3} { // in seconds
			_ = unix.SetsockoptInt(s.socket, unix.IPPROTO_TCP, option, value)
		}
		_ = errors.Join(unix.SetsockoptInt(s.socket, unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1), unix.Close(s.socket))
	}
}
