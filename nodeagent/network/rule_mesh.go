package network

import (
	"fmt"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"

	mathbits "math/bits"
	"net/netip"

	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
)

// The clauses of rules that only the mesh and the guard need.

// named matches packets whose link has that name.
func named(f field, link string) clause {
	return is(f, fmt.Sprintf("%q", link), append([]byte(link), make([]byte, nft.LinkNameSize-len(link))...))
}

// vni is the number of a VXLAN packet's network: three bytes behind eight of
// UDP and four of VXLAN (RFC 7348 section 5).
func vni() field { return header(nft.TypeVNI, expr.PayloadBaseTransportHeader, 12, 3) }

func isVNI(number uint32) clause {
	return is(vni(), fmt.Sprint(number), binaryutil.BigEndian.PutUint32(number)[1:])
}

func datagramTo(port uint16) clause   { return sentTo("udp", port) }
func connectionTo(port uint16) clause { return sentTo("tcp", port) }

func sentTo(protocol string, port uint16) clause {
	c := is(l4proto(), "", []byte{nft.Protocols[protocol]})
	c.in = append(c.in, isPort(port).in...)
	c.text = fmt.Sprintf("%s dport %d", protocol, port)
	return c
}

func untracked() clause { return clause{text: "notrack", in: []expr.Any{&expr.Notrack{}}} }

// original and replying tell a connection's packets by their direction
// (enum ip_conntrack_dir of linux/netfilter/nf_conntrack_tuple_common.h).
func original() clause { return direction("original", 0) }
func replying() clause { return direction("reply", 1) }

func direction(name string, number byte) clause {
	return clause{text: "ct direction " + name, in: []expr.Any{
		&expr.Ct{Key: expr.CtKeyDIRECTION, Register: register},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: []byte{number}},
	}}
}

// sender is the hardware address that a frame comes from.
func sender() field { return header("@ll,48,48", expr.PayloadBaseLLHeader, 6, 6) }

// markConnection gives the connection the mark that the map has for the
// packet's link and its sender there.
func markConnection(marks string) clause {
	c := concat([]field{iifname(), sender()})
	c.text = "ct mark set " + c.text + " map @" + marks
	c.in = append(c.in, &expr.Lookup{SourceRegister: register, DestRegister: register, IsDestRegSet: true, SetName: marks},
		&expr.Ct{Key: expr.CtKeyMARK, Register: register, SourceRegister: true})
	return c
}

// connectionMarked matches packets of connections whose mark has the bits.
func connectionMarked(bits, mask uint32) clause {
	return clause{text: fmt.Sprintf("ct mark %#x/%d", bits, mathbits.OnesCount32(mask)), in: []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: register},
		&expr.Bitwise{SourceRegister: register, DestRegister: register, Len: 4, Mask: binaryutil.NativeEndian.PutUint32(mask), Xor: make([]byte, 4)},
		&expr.Cmp{Op: expr.CmpOpEq, Register: register, Data: binaryutil.NativeEndian.PutUint32(bits)},
	}}
}

// replaceMarkBits replaces the markBits of the connection's mark.
func replaceMarkBits(bits uint32) clause {
	const kept = ^uint32(markBits)
	return clause{text: fmt.Sprintf("ct mark set ct mark & %#x | %#x", kept, bits), in: []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: register},
		&expr.Bitwise{
			SourceRegister: register, DestRegister: register, Len: 4,
			Mask: binaryutil.NativeEndian.PutUint32(kept), Xor: binaryutil.NativeEndian.PutUint32(bits),
		},
		&expr.Ct{Key: expr.CtKeyMARK, Register: register, SourceRegister: true},
	}}
}

// markAsConnection gives the packet its connection's mark: routing looks at it.
func markAsConnection() clause {
	return clause{text: "meta mark set ct mark", in: []expr.Any{
		&expr.Ct{Key: expr.CtKeyMARK, Register: register},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: register, SourceRegister: true},
	}}
}

func setMark(mark uint32) clause {
	return clause{text: "meta mark set " + nft.Mark(int(mark)), in: []expr.Any{
		&expr.Immediate{Register: register, Data: binaryutil.NativeEndian.PutUint32(mark)},
		&expr.Meta{Key: expr.MetaKeyMARK, Register: register, SourceRegister: true},
	}}
}

// giveBack goes on behind the rule that jumped here.
func giveBack() clause {
	return clause{text: "return", in: []expr.Any{&expr.Verdict{Kind: expr.VerdictReturn}}}
}

// source gives the packet another source address; its port stays if it can.
func source(a netip.Addr) clause {
	return clause{text: "snat to " + a.String(), in: []expr.Any{
		&expr.Immediate{Register: register, Data: a.AsSlice()},
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: familyOf(a.Is6()).number, RegAddrMin: register},
	}}
}

// ownSource keeps the packet's source address, and changes its port only if
// another connection has the same.
func (f family) ownSource() clause {
	return clause{text: "snat to " + f.saddr().text, in: []expr.Any{
		f.saddr().load(register),
		&expr.NAT{Type: expr.NATTypeSourceNAT, Family: f.number, RegAddrMin: register},
	}}
}

// end is one of the two addresses of a packet.
type end struct {
	field
	of     family
	offset uint32 // in the header
}

func (f family) sender() end   { return end{f.saddr(), f, f.source} }
func (f family) receiver() end { return end{f.daddr(), f, f.source + f.size} }

// standIn puts another address there for a while. Connection tracking hears nothing
// of it, nor does the checksum of what is inside, which will be right again.
func (e end) standIn(a netip.Addr) clause {
	return e.set(a.String(), &expr.Immediate{Register: register, Data: a.AsSlice()})
}

// client puts that of who began the connection there.
func (e end) client() clause {
	return e.set("ct original saddr", &expr.Ct{Key: expr.CtKeySRC, Register: register})
}

func (e end) set(to string, load expr.Any) clause {
	write := &expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: register, Base: expr.PayloadBaseNetworkHeader, Offset: e.offset, Len: e.of.size}
	if e.of.name == ip4.name { // its header has a checksum of its own (RFC 791 section 3.1)
		write.CsumType, write.CsumOffset = expr.CsumTypeInet, 10
	}
	return clause{text: e.text + " set " + to, in: []expr.Any{load, write}}
}

// is matches packets that have the address there.
func (e end) is(a netip.Addr) clause { return within(e.field, netip.PrefixFrom(a, a.BitLen())) }
