package floatingip

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// ICMP message types (RFC 792, RFC 4443).
const (
	echoRequest4, echoReply4 = 8, 0
	echoRequest6, echoReply6 = 128, 129
	echoHeaderLength         = 8
)

// ping is like solicit, but sends ICMP echo requests. Each carries its target, which the reply repeats.
func (l link) ping(targets ...netip.Addr) (netip.Addr, error) {
	return firstResponder(targets, l.sendEchoRequests, l.echoedAddress)
}

func (l link) sendEchoRequests(targets []netip.Addr) (fd int, err error) {
	protocol := unix.IPPROTO_ICMPV6
	if l.own.Is4() {
		protocol = unix.IPPROTO_ICMP
	}
	if fd, err = unix.Socket(familyOf(l.own), unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol); err != nil {
		return -1, err
	}
	if err := unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_BINDTOIFINDEX, l.index); err != nil {
		return fd, err
	}
	for _, target := range targets {
		packet := slices.Concat([]byte{echoRequest6, 0, 0, 0, 0, 0, 0, 0}, target.AsSlice()) // the kernel adds its checksum
		var to unix.Sockaddr = &unix.SockaddrInet6{Addr: target.As16(), ZoneId: uint32(l.index)}
		if target.Is4() {
			packet[0], to = echoRequest4, &unix.SockaddrInet4{Addr: target.As4()}
			binary.BigEndian.PutUint16(packet[2:], checksum(packet))
		}
		_ = unix.Sendto(fd, packet, 0, to) // counts as a lost probe
	}
	return fd, nil
}

func (l link) echoedAddress(packet []byte) netip.Addr {
	reply := byte(echoReply6)
	if l.own.Is4() && len(packet) > 0 { // the IP header comes first
		reply, packet = echoReply4, packet[min(int(packet[0]&0x0f)*4, len(packet)):]
	}
	if len(packet) < echoHeaderLength || packet[0] != reply {
		return netip.Addr{}
	}
	return toAddr(packet[echoHeaderLength:])
}

// checksum follows RFC 1071, for an even number of bytes.
func checksum(data []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(data, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
		sum = sum&0xffff + sum>>16
	}
	return ^uint16(sum)
}
