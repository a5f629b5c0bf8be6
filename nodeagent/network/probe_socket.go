package network

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/namespace"
)

// Paths to other nodes are tested with an ARP probe (RFC 5227 section 2.1.1) for a placeholder
// address, wrapped in a VXLAN packet. The remote kernel sends the reply through its probe link, so
// a busy or stopped daemon does not cause a false alert. ARP is also unaffected by rp_filter and by
// firewall rules that block ping.

// probeSockets holds the sockets that send probes and receive replies.
type probeSockets struct {
	replies *os.File // packet socket on the probe link
	out     *net.UDPConn
	links   map[string]int // interface index of each WireGuard link
}

// probeReply identifies a reply by its source and destination. The source is the remote node's mesh
// address. The destination is this node's mesh address or relay address.
type probeReply struct{ from, to netip.Addr }

func openProbeSockets(host string, n names) (*probeSockets, error) {
	s := &probeSockets{links: map[string]int{}}
	err := namespace.Enter(host, func() error {
		link, err := netlink.LinkByName(n.probeLink())
		if err != nil {
			return err
		}
		for generation := range uint64(2) {
			if conduit, err := netlink.LinkByName(n.conduit(generation)); err == nil {
				s.links[n.conduit(generation)] = conduit.Attrs().Index
			}
		}
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return err
		}
		s.replies = os.NewFile(uintptr(fd), "probe replies")
		arp := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP))
		if err := unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: arp, Ifindex: link.Attrs().Index}); err != nil {
			return err
		}
		if s.out, err = net.ListenUDP("udp", nil); err != nil {
			return err
		}
		if raw, err := s.out.SyscallConn(); err == nil { // as in the tunnels, routers may fragment large packets
			_ = raw.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_MTU_DISCOVER, unix.IP_PMTUDISC_DONT)
			})
		}
		return s.out.SetReadBuffer(1) // the socket is only used for sending
	})
	if err != nil {
		s.close()
		return nil, fmt.Errorf("open probe sockets: %w", err)
	}
	return s, nil
}

func (s *probeSockets) close() {
	if s == nil {
		return
	}
	_ = s.replies.Close()
	if s.out != nil {
		_ = s.out.Close()
	}
}

// send sends a datagram from the given source address, which may be unspecified. A non-empty link
// name selects the outgoing interface. Errors are ignored, so a failed send counts as a lost probe.
func (s *probeSockets) send(data []byte, from netip.Addr, link string, to netip.AddrPort) {
	control := unix.PktInfo6(&unix.Inet6Pktinfo{Addr: from.As16()})
	if from.Is4() {
		control = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4(), Ifindex: int32(s.links[link])})
	}
	_ = s.out.SetWriteDeadline(time.Now().Add(probeResend)) // packets to unreachable hosts can fill the send buffer
	_, _, _ = s.out.WriteMsgUDPAddrPort(data, control, to)
}

// probePacket returns a probe whose reply is addressed to replyTo.
func probePacket(replyTo netip.Addr) []byte {
	frame := announcement(must(net.ParseMAC(mac(replyTo))), placeholder.Addr())
	clear(frame[28:32])                                                         // sender IP address
	header := binary.BigEndian.AppendUint32([]byte{0x08, 0, 0, 0}, probeVNI<<8) // RFC 7348 section 5
	return append(header, frame...)
}

// receive calls handle for each reply until handle returns false or the deadline passes.
func (s *probeSockets) receive(deadline time.Time, handle func(probeReply) (more bool)) error {
	if err := s.replies.SetReadDeadline(deadline); err != nil {
		return err
	}
	frame := make([]byte, 64)
	for {
		size, err := s.replies.Read(frame)
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return nil
		}
		if err != nil {
			return err
		}
		to, _ := addressOf(frame[0:6])
		from, _ := addressOf(frame[6:12])
		const arpReply = 2
		if size >= 22 && frame[21] == arpReply && !handle(probeReply{from, to}) {
			return nil
		}
	}
}
