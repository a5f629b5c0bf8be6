package doctor

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"github.com/google/nftables/binaryutil"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
	"github.com/gitswarm/gitswarm/swarm"
)

// arrival is the first packet that another node sends to a port of this one, and the
// table that it meets. Where it comes from is not known: a rule that asks for it may
// let it in. To the ports of HTTP it comes from the internet, by the default route's link.
type arrival struct {
	uplink   string // empty if unknown
	port     swarm.Port
	state    trackState
	rules    map[string][]*nftables.Rule // by chain
	elements func(set string) []nftables.SetElement
}

// inputRemedy lets ports in, by the commands of the program that the chain is of.
func inputRemedy(family string, c *nftables.Chain, rules map[string][]*nftables.Rule, ports []string) string {
	command, last := "nft insert rule "+strings.Join([]string{family, c.Table.Name, c.Name}, " ")+" %[2]s dport %[1]s accept", ""
	switch programOf(c, rules) {
	case "firewalld":
		command, last = "firewall-cmd --permanent --add-port=%s/%s", " && firewall-cmd --reload"
	case "ufw":
		command = "ufw allow %s/%s"
	}
	var all []string
	for _, p := range ports {
		port, protocol, _ := strings.Cut(p, "/")
		all = append(all, fmt.Sprintf(command, port, protocol))
	}
	return strings.Join(all, " && ") + last
}

// trackState is what connection tracking says of a packet, as nftables and iptables
// ask for it (NF_CT_STATE_BIT, XT_CONNTRACK_STATE_BIT).
type trackState struct{ nft, xt uint32 }

var (
	stateNew       = trackState{1 << 3, 1 << 3}
	stateUntracked = trackState{1 << 6, 1 << 8}
)

// shutOut lists the ports that a chain of the input hook closes to other nodes, as
// "4789/udp".
func (a arrival) shutOut(c *nftables.Chain, dataPort uint16, others []swarm.Port) (shut []string) {
	a.port, a.state = swarm.Port{Published: dataPort, Protocol: swarm.UDP}, stateUntracked // see guard
	if !a.comesIn(c) {
		shut = []string{a.named()}
	}
	a.state = stateNew
	for _, p := range others {
		if a.port = p; !a.comesIn(c) {
			shut = append(shut, a.named())
		}
	}
	return shut
}

// internetClient stands for any client (RFC 5737).
var internetClient = [4]byte{198, 51, 100, 1}

// public reports whether the port is one of the reverse proxy.
func (a arrival) public() bool { return a.port.Published == 80 || a.port.Published == 443 }

// uplink names the link of the default route, or is empty.
func uplink() string {
	routes, err := netlink.RouteGet(internetClient[:]) // sends nothing
	if err != nil || len(routes) == 0 {
		return ""
	}
	link, err := netlink.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return ""
	}
	return link.Attrs().Name
}

func (a arrival) named() string { return fmt.Sprintf("%d/%s", a.port.Published, a.port.Protocol) }

// comesIn reports whether a chain of the input hook may let the packet in.
func (a arrival) comesIn(c *nftables.Chain) bool {
	accepted, through := a.walk(c.Name)
	return accepted || through && (c.Policy == nil || *c.Policy == nftables.ChainPolicyAccept)
}

// walk follows the packet through a chain: may some rule accept it, and may it come
// out at the end? Rules lead in no circle, or the kernel refuses them.
func (a arrival) walk(chain string) (accepted, through bool) {
	for _, r := range a.rules[chain] {
		verdict, sure := a.meet(r)
		switch verdict.Kind {
		case expr.VerdictAccept:
			accepted = true
		case expr.VerdictReturn:
			through = true
		case expr.VerdictJump:
			inside, back := a.walk(verdict.Chain)
			accepted, sure = accepted || inside, sure && !back
		case expr.VerdictGoto:
			inside, back := a.walk(verdict.Chain)
			accepted, through = accepted || inside, through || back
		}
		if sure {
			return accepted, through
		}
	}
	return accepted, true
}

// meet returns what a rule does with the packet, or may do if that is not sure.
func (a arrival) meet(r *nftables.Rule) (does expr.Verdict, sure bool) {
	goOn, deny := expr.Verdict{Kind: expr.VerdictContinue}, expr.Verdict{Kind: expr.VerdictDrop}
	var asked, never []byte // what the rule looks at: nil is anything but never
	sure = true
	for _, e := range r.Exprs {
		fits := maybe
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Immediate:
			continue
		case *expr.Meta, *expr.Ct, *expr.Payload:
			asked, never = a.field(e)
			continue
		case *expr.Bitwise:
			asked = masked(asked, e)
			continue
		case *expr.Verdict:
			return *e, sure
		case *expr.Reject:
			return deny, sure
		case *expr.Target:
			if e.Name == "REJECT" {
				return deny, sure
			}
			continue
		case *expr.Match:
			fits = a.match(e)
		case *expr.Cmp:
			if asked != nil {
				fits = known(compared(e.Op, bytes.Compare(asked[:min(len(asked), len(e.Data))], e.Data)))
			} else if never != nil && e.Op == expr.CmpOpEq && bytes.HasPrefix(e.Data, never) {
				fits = no
			}
		case *expr.Lookup:
			if asked == nil {
				break
			}
			element, found := find(a.elements(e.SetName), asked)
			if fits = known(found != e.Invert); found && e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT {
				return nft.DecodeVerdict(element.Val), sure
			}
		}
		if fits == no {
			return goOn, false
		}
		sure = sure && fits == yes
	}
	return goOn, false
}

// aptness is what is known of whether a rule is about the packet.
type aptness int

const (
	no aptness = iota
	maybe
	yes
)

func known(fits bool) aptness {
	if fits {
		return yes
	}
	return no
}

// field is what a rule looks at, as far as it is known, or what it is certainly not.
func (a arrival) field(e expr.Any) (value, never []byte) {
	protocol := []byte{nft.Protocols[string(a.port.Protocol)]}
	switch e := e.(type) {
	case *expr.Meta:
		switch e.Key {
		case expr.MetaKeyL4PROTO:
			return protocol, nil
		case expr.MetaKeyIIFNAME:
			if a.public() && a.uplink != "" {
				return append([]byte(a.uplink), make([]byte, nft.LinkNameSize)...)[:nft.LinkNameSize], nil
			}
			return nil, []byte("lo\x00")
		case expr.MetaKeyIIF:
			return nil, binaryutil.NativeEndian.PutUint32(1) // of lo, in every namespace
		}
	case *expr.Ct:
		switch e.Key {
		case expr.CtKeySTATE:
			return binaryutil.NativeEndian.PutUint32(a.state.nft), nil
		case expr.CtKeySTATUS: // redirected, for one: it is not
			return make([]byte, 4), nil
		}
	case *expr.Payload:
		const anyClient = 50000 // ports that connections are made from are high ones
		ports := binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, anyClient), a.port.Published)
		if end := e.Offset + e.Len; e.Base == expr.PayloadBaseTransportHeader && int(end) <= len(ports) {
			return ports[e.Offset:end], nil
		}
		if e.Base == expr.PayloadBaseNetworkHeader && e.Offset == 12 && e.Len <= 4 && a.public() { // the source, in IPv4
			return internetClient[:e.Len], nil
		}
		if e.Base == expr.PayloadBaseNetworkHeader && e.Len == 1 && (e.Offset == 9 || e.Offset == 6) { // in IPv4 and IPv6
			return protocol, nil
		}
	}
	return nil, nil
}

// match answers what iptables asks by its own extensions.
func (a arrival) match(e *expr.Match) aptness {
	in := func(ports [2]uint16) bool { return ports[0] <= a.port.Published && a.port.Published <= ports[1] }
	switch m := e.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.Tcp:
		return known(in(m.DstPorts) != (m.InvFlags&xt.TcpInvDestPorts != 0))
	case *xt.Udp:
		return known(in(m.DstPorts) != (m.InvFlags&xt.UdpInvDestPorts != 0))
	case *xt.ConntrackMtinfo3:
		if xt.ConntrackFlags(m.MatchFlags) == xt.ConntrackState {
			return known((uint32(m.StateMask)&a.state.xt != 0) != (m.InvertFlags != 0))
		}
	case *xt.Unknown:
		if list := []byte(*m); e.Name == "multiport" && e.Rev == 1 && len(list) >= multiportSize && list[0] == 1 {
			return known(slices.ContainsFunc(multiports(list), in) != (list[multiportSize-1] != 0))
		}
	}
	return maybe
}

// multiportSize is that of struct xt_multiport_v1 (linux/netfilter/xt_multiport.h):
// which end's ports it is about, how many, 15 ports, whether a range begins with each,
// and whether all others are meant.
const multiportSize = 1 + 1 + 15*2 + 15 + 1

func multiports(list []byte) (all [][2]uint16) {
	port := func(i int) uint16 { return binary.NativeEndian.Uint16(list[2+2*i:]) }
	for i := 0; i < min(int(list[1]), 15); i++ {
		from := port(i)
		if list[2+15*2+i] != 0 && i < 14 {
			i++
		}
		all = append(all, [2]uint16{from, port(i)})
	}
	return all
}

func masked(value []byte, by *expr.Bitwise) []byte {
	if len(value) != len(by.Mask) || len(value) != len(by.Xor) {
		return nil
	}
	made := make([]byte, len(value))
	for i := range value {
		made[i] = value[i]&by.Mask[i] ^ by.Xor[i]
	}
	return made
}

func compared(op expr.CmpOp, order int) bool {
	switch op {
	case expr.CmpOpEq:
		return order == 0
	case expr.CmpOpNeq:
		return order != 0
	case expr.CmpOpLt:
		return order < 0
	case expr.CmpOpLte:
		return order <= 0
	case expr.CmpOpGt:
		return order > 0
	}
	return order >= 0
}

// find returns the element of a set that a key belongs to. One of intervals has
// where each begins and, marked, where it is over.
func find(all []nftables.SetElement, key []byte) (last nftables.SetElement, found bool) {
	intervals := false
	for _, e := range all {
		intervals = intervals || e.IntervalEnd
		if order := bytes.Compare(e.Key, last.Key); bytes.Compare(e.Key, key) <= 0 && (order > 0 || order == 0 && !e.IntervalEnd) {
			last = e
		}
	}
	return last, last.Key != nil && !last.IntervalEnd && (intervals || bytes.Equal(last.Key, key))
}
