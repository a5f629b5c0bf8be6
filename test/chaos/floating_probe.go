package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const neighborProbeInterval = 10 * time.Millisecond

// A neighborProber asks the test's switch who has an address, by ARP or NDP. Each probe has its own
// hardware address. That identifies its replies, and keeps them out of the clients' neighbor cache, which
// only the cluster's announcements must update.
type neighborProber struct {
	*timeline
	ip     netip.Addr
	socket *os.File

	mu       sync.Mutex
	lastMAC  string
	lastSeen time.Time
}

var probePrefix = []byte{0x02, 0xff}

func (p *neighborProber) etherType() []byte {
	if p.ip.Is4() {
		return binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)
	}
	return binary.BigEndian.AppendUint16(nil, unix.ETH_P_IPV6)
}

// open must be called in the switch's network namespace.
func (p *neighborProber) open() error {
	bridge, err := net.InterfaceByName("br0")
	if err != nil {
		return err
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	p.socket = os.NewFile(uintptr(fd), "probes")
	return errors.Join(
		unix.Bind(fd, &unix.SockaddrLinklayer{Ifindex: bridge.Index, Protocol: binary.NativeEndian.Uint16(p.etherType())}),
		unix.SetsockoptPacketMreq(fd, unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP, &unix.PacketMreq{Ifindex: int32(bridge.Index), Type: unix.PACKET_MR_PROMISC}),
	)
}

func (p *neighborProber) frame(number uint32) []byte {
	mac := binary.BigEndian.AppendUint32(slices.Clone(probePrefix), number)
	ethernet := slices.Concat(bytes.Repeat([]byte{0xff}, 6), mac, p.etherType())
	if p.ip.Is4() { // RFC 5227, section 2.1.1
		return slices.Concat(ethernet, []byte{0, 1, 8, 0, 6, 4, 0, 1}, mac, make([]byte, 10), p.ip.AsSlice())
	}
	from, to := net.ParseIP("fe80::ffff"), net.ParseIP("ff02::1:ff00:0") // RFC 4861, section 4.3
	copy(to[13:], p.ip.AsSlice()[13:])
	body := &icmp.RawBody{Data: slices.Concat(make([]byte, 4), p.ip.AsSlice(), []byte{1, 1}, mac)}
	message, _ := (&icmp.Message{Type: ipv6.ICMPTypeNeighborSolicitation, Body: body}).Marshal(icmp.IPv6PseudoHeader(from, to))
	return slices.Concat(ethernet, []byte{0x60, 0, 0, 0, 0, byte(len(message)), unix.IPPROTO_ICMPV6, 255}, from, to, message)
}

func (p *neighborProber) send(ctx context.Context) {
	defer p.socket.Close()
	for number := uint32(0); sleep.For(ctx, neighborProbeInterval) == nil; number++ {
		_, _ = p.socket.Write(p.frame(number)) // if all fail, no holder is found
	}
}

func (p *neighborProber) receive() {
	responders, frame := map[string]string{}, make([]byte, 128)
	for {
		n, err := p.socket.Read(frame)
		if err != nil {
			return
		}
		const icmpType = 54
		if !bytes.HasPrefix(frame, probePrefix) || !bytes.Contains(frame[:n], p.ip.AsSlice()) ||
			p.ip.Is6() && frame[icmpType] != byte(ipv6.ICMPTypeNeighborAdvertisement) {
			continue
		}
		probe, mac := string(frame[:6]), net.HardwareAddr(frame[6:12]).String()
		if other := responders[probe]; other != "" && other != mac {
			p.count(countDoubleAnswers, 1)
			p.failf(checkTwoHolders, "%s and %s answered the same probe", other, mac)
		}
		responders[probe] = mac
		p.count("answered probes", 1)
		p.mu.Lock()
		p.lastMAC, p.lastSeen = mac, time.Now()
		p.mu.Unlock()
	}
}

// responder returns the hardware address that answered last, if that was after since.
func (p *neighborProber) responder(since time.Time) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.lastSeen.After(since) {
		return p.lastMAC
	}
	return ""
}
