package floatingip

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

const (
	macLength             = 6
	arpRequest            = 1
	neighborSolicitation  = 135
	neighborAdvertisement = 136
)

// announce updates the neighbor caches of the other hosts on the link.
func (l link) announce(ip netip.Addr) error {
	switch {
	case len(l.mac) != macLength: // a tunnel has no neighbors
		return nil
	case ip.Is4():
		return l.sendGratuitousARP(ip)
	}
	return l.sendUnsolicitedAdvertisement(ip)
}

// sendGratuitousARP follows RFC 5227, section 2.3.
func (l link) sendGratuitousARP(ip netip.Addr) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	return l.sendARPRequest(fd, ip, ip)
}

func (l link) sendARPRequest(fd int, sender, target netip.Addr) error {
	header := []byte{0, unix.ARPHRD_ETHER, unix.ETH_P_IP >> 8, 0, macLength, 4, 0, arpRequest}
	packet := slices.Concat(header, []byte(l.mac), sender.AsSlice(), make([]byte, macLength), target.AsSlice())
	return unix.Sendto(fd, packet, 0, l.arpBroadcast())
}

func (l link) arpBroadcast() *unix.SockaddrLinklayer {
	return &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  l.index, Halen: macLength, Addr: [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
}

// sendUnsolicitedAdvertisement follows RFC 4861, section 7.2.6. The kernel adds the checksum.
func (l link) sendUnsolicitedAdvertisement(ip netip.Addr) error {
	const override, targetLinkLayerAddress, hopLimit = 0x20, 2, 255
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.IPPROTO_ICMPV6)
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, hopLimit); err != nil {
		return err
	}
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_LOOP, 0); err != nil {
		return err
	}
	header := []byte{neighborAdvertisement, 0, 0, 0, override, 0, 0, 0}
	packet := slices.Concat(header, ip.AsSlice(), []byte{targetLinkLayerAddress, 1}, []byte(l.mac))
	return unix.Sendto(fd, packet, 0, &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(l.index)})
}
