// Package sockdiag lists IP sockets using the kernel's sock_diag interface. This is several times
// faster than reading /proc/net, which is slow to walk the hundreds of thousands of buckets of the
// connection hash table. It has no fallback for kernels without the sock_diag modules.
package sockdiag

import (
	"encoding/binary"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Sizes and offsets for struct inet_diag_req_v2 and inet_diag_msg (linux/inet_diag.h).
const (
	requestSize  = 56
	responseSize = 72

	stateOffset, portOffset, localOffset, remoteOffset, queueOffset, inodeOffset = 1, 4, 8, 24, 56, 68
)

// Socket describes one socket. IPv4-mapped addresses are unmapped.
type Socket struct {
	State         int // see include/net/tcp_states.h
	Port          uint16
	Local, Remote netip.Addr
	Queued        uint32 // unread bytes, or the connections that a listening socket has yet to accept
	Inode         uint32
}

// List returns the sockets in the calling thread's network namespace that are in one of the states.
func List(family, protocol uint8, states ...int) ([]Socket, error) {
	conn, err := netlink.Dial(unix.NETLINK_SOCK_DIAG, nil)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	var mask uint32
	for _, state := range states {
		mask |= 1 << state
	}
	request := make([]byte, requestSize)
	request[0], request[1] = family, protocol
	binary.NativeEndian.PutUint32(request[4:], mask)
	responses, err := conn.Execute(netlink.Message{
		Header: netlink.Header{Type: unix.SOCK_DIAG_BY_FAMILY, Flags: netlink.Request | netlink.Dump},
		Data:   request,
	})
	if err != nil {
		return nil, err
	}
	var all []Socket
	for _, resp := range responses {
		data := resp.Data
		if len(data) < responseSize {
			return nil, fmt.Errorf("short sock_diag response: %d bytes", len(data))
		}
		all = append(all, Socket{
			State:  int(data[stateOffset]),
			Port:   binary.BigEndian.Uint16(data[portOffset:]),
			Local:  address(family, data[localOffset:]),
			Remote: address(family, data[remoteOffset:]),
			Queued: binary.NativeEndian.Uint32(data[queueOffset:]),
			Inode:  binary.NativeEndian.Uint32(data[inodeOffset:]),
		})
	}
	return all, nil
}

func address(family uint8, data []byte) netip.Addr {
	if family == unix.AF_INET6 {
		return netip.AddrFrom16([16]byte(data)).Unmap()
	}
	return netip.AddrFrom4([4]byte(data))
}
