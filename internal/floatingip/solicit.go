package floatingip

import (
	"errors"
	"net/netip"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

const responseTimeout = 300 * time.Millisecond

// solicit asks targets for their hardware addresses, and returns the first that responds, or the zero
// address. Unlike ping, ARP and NDP are never filtered. The kernel's neighbor cache is left alone.
func (l link) solicit(targets ...netip.Addr) (netip.Addr, error) {
	if l.own.Is4() {
		return firstResponder(targets, l.solicitARP, arpSender)
	}
	return firstResponder(targets, l.solicitNDP, advertisedAddress)
}

// firstResponder calls send, and reads from the socket that it returns until one of targets responds.
func firstResponder(targets []netip.Addr, send func([]netip.Addr) (int, error), senderOf func([]byte) netip.Addr) (netip.Addr, error) {
	fd, err := send(targets)
	if fd < 0 {
		return netip.Addr{}, err
	}
	socket := os.NewFile(uintptr(fd), "probes")
	defer socket.Close()
	if err == nil {
		err = socket.SetReadDeadline(time.Now().Add(responseTimeout))
	}
	for packet := make([]byte, 128); err == nil; {
		var n int
		n, err = socket.Read(packet)
		if sender := senderOf(packet[:n]); slices.Contains(targets, sender) {
			return sender, nil
		}
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		err = nil
	}
	return netip.Addr{}, err
}

// solicitARP returns a socket that receives the replies, or -1.
func (l link) solicitARP(targets []netip.Addr) (fd int, err error) {
	if fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0); err != nil {
		return -1, err
	}
	err = unix.Bind(fd, l.arpBroadcast())
	for _, target := range targets {
		_ = l.sendARPRequest(fd, l.own, target) // counts as a lost probe
	}
	return fd, err
}

// solicitNDP is solicitARP for IPv6 (RFC 4861, section 7.2.2).
func (l link) solicitNDP(targets []netip.Addr) (fd int, err error) {
	const sourceLinkLayerAddress, hopLimit = 1, 255
	if fd, err = unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_ICMPV6); err != nil {
		return -1, err
	}
	err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, l.index),
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, hopLimit))
	for _, target := range targets {
		group := [16]byte{0: 0xff, 1: 0x02, 11: 0x01, 12: 0xff} // the target's solicited-node multicast address
		copy(group[13:], target.AsSlice()[13:])
		header := []byte{neighborSolicitation, 0, 0, 0, 0, 0, 0, 0}
		packet := slices.Concat(header, target.AsSlice(), []byte{sourceLinkLayerAddress, 1}, []byte(l.mac))
		_ = unix.Sendto(fd, packet, 0, &unix.SockaddrInet6{Addr: group, ZoneId: uint32(l.index)}) // counts as a lost probe
	}
	return fd, err
}

func arpSender(packet []byte) netip.Addr {
	if len(packet) < 18 {
		return netip.Addr{}
	}
	return toAddr(packet[14:18])
}

func advertisedAddress(packet []byte) netip.Addr {
	if len(packet) < 24 || packet[0] != neighborAdvertisement {
		return netip.Addr{}
	}
	return toAddr(packet[8:24])
}
