package firewall

import (
	"bytes"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"

	"github.com/gitswarm/gitswarm/nodeagent/network/nft"
)

// Packet describes a set of packets. A zero Protocol, Port, Source, In or Out stands for any value,
// except that an unnamed interface leads to other hosts.
type Packet struct {
	IPv6     bool
	Protocol byte
	Port     uint16
	Source   netip.Addr
	In, Out  string
	State    State
	DNAT     bool   // redirected to a container; such a packet has no mark
	Prefix   string // of gitswarm's interfaces
}

// State is a packet's state in connection tracking.
type State int

// The states that predictions need.
const (
	New State = iota
	Established
	Untracked
)

// Bits of linux/netfilter/nf_conntrack_common.h and xt_conntrack.h.
const (
	statusConfirmed = 1 << 3
	statusDNAT      = 1 << 5
	xtStateDNAT     = 1 << 7
	xtUntracked     = 1 << 8
)

// clientPort stands for a client's source port.
const clientPort = 50000

func (p Packet) stateBits() uint32 {
	return map[State]uint32{New: expr.CtStateBitNEW, Established: expr.CtStateBitESTABLISHED, Untracked: expr.CtStateBitUNTRACKED}[p.State]
}

func (p Packet) statusBits() (bits uint32) {
	if p.DNAT {
		bits = statusDNAT
	}
	if p.State == Established {
		bits |= statusConfirmed
	}
	return bits
}

// Outcome is what a chain may do with a Packet. A match that is not understood may go either way,
// so a verdict that the Outcome lacks is impossible.
type Outcome struct {
	Accepts []*nftables.Rule // the rules that may accept; nil stands for the policy
	Denies  bool             // a rule may drop or reject, or the policy may drop
	Chains  []string         // the chains that may be entered, in order
}

// Accepted reports whether any of the packets may pass.
func (o Outcome) Accepted() bool { return len(o.Accepts) > 0 }

// Evaluate predicts what the chain does with p.
func (c Chain) Evaluate(p Packet) (o Outcome) {
	switch reachesPolicy := c.walk(c.Name, p, &o); {
	case reachesPolicy && c.policyDrop:
		o.Denies = true
	case reachesPolicy:
		o.Accepts = append(o.Accepts, nil)
	}
	return o
}

// NamesPort reports whether a rule may accept p because of its port.
func (c Chain) NamesPort(p Packet) bool {
	other := p
	other.Port = 1 // tcpmux, which no firewall lists
	general := c.Evaluate(other).Accepts
	return slices.ContainsFunc(c.Evaluate(p).Accepts, func(r *nftables.Rule) bool { return !slices.Contains(general, r) })
}

// walk follows p through a chain, and reports whether it may return from it. The kernel refuses
// jumps that form a loop.
func (t *Table) walk(chain string, p Packet, o *Outcome) (returns bool) {
	o.Chains = append(o.Chains, chain)
	for _, r := range t.rules[chain] {
		verdict, certain := t.apply(r, p)
		switch verdict.Kind {
		case expr.VerdictAccept:
			o.Accepts = append(o.Accepts, r)
		case expr.VerdictDrop:
			o.Denies = true
		case expr.VerdictReturn:
			returns = true
		case expr.VerdictJump:
			certain = !t.walk(verdict.Chain, p, o) && certain
		case expr.VerdictGoto:
			returns = t.walk(verdict.Chain, p, o) || returns
		default:
			continue
		}
		if certain {
			return returns
		}
	}
	return true
}

// apply returns a rule's verdict on p, and whether the rule certainly matches.
func (t *Table) apply(r *nftables.Rule, p Packet) (_ expr.Verdict, certain bool) {
	next, deny, accept := expr.Verdict{Kind: expr.VerdictContinue}, expr.Verdict{Kind: expr.VerdictDrop}, expr.Verdict{Kind: expr.VerdictAccept}
	var loaded operand
	certain = true
	for _, e := range r.Exprs {
		matches := maybe
		switch e := e.(type) {
		case *expr.Counter, *expr.Log, *expr.Immediate:
			continue
		case *expr.Meta, *expr.Ct, *expr.Payload, *expr.Fib:
			if loaded.pending { // a concatenation
				loaded = operand{}
			} else {
				loaded = p.load(e)
			}
			loaded.pending = true
			continue
		case *expr.Bitwise:
			loaded = operand{value: masked(loaded.value, e), pending: true}
			continue
		case *expr.Verdict:
			return *e, certain
		case *expr.Reject:
			return deny, certain
		case *expr.Queue:
			return accept, false
		case *expr.Target:
			switch e.Name {
			case "REJECT":
				return deny, certain
			case "NFQUEUE":
				return accept, false
			}
			continue
		case *expr.Match:
			matches = p.match(e)
		case *expr.Cmp:
			matches = loaded.compare(e.Op, e.Data)
		case *expr.Range:
			if matches = min(loaded.compare(expr.CmpOpGte, e.FromData), loaded.compare(expr.CmpOpLte, e.ToData)); e.Op == expr.CmpOpNeq {
				matches = yes - matches
			}
		case *expr.Lookup:
			isVerdictMap := e.IsDestRegSet && e.DestRegister == unix.NFT_REG_VERDICT
			elements, have := t.sets[e.SetName]
			if loaded.value == nil || !have {
				if isVerdictMap {
					return accept, false
				}
				break
			}
			element, found := find(elements, loaded.value)
			if matches = known(found != e.Invert); found && isVerdictMap {
				return nft.DecodeVerdict(element.Val), certain
			}
		}
		if matches == no {
			return next, false
		}
		certain, loaded = certain && matches == yes, operand{}
	}
	return next, false
}

// answer is a three-valued truth.
type answer int

const (
	no answer = iota
	maybe
	yes
)

func known(matches bool) answer {
	if matches {
		return yes
	}
	return no
}

// operand is the part of a packet that a rule has loaded.
type operand struct {
	value   []byte   // nil if unknown
	never   []string // prefixes that an unknown value does not have
	pending bool     // not compared yet
}

func (o operand) compare(op expr.CmpOp, data []byte) answer {
	if o.value != nil {
		return known(compared(op, bytes.Compare(o.value[:min(len(o.value), len(data))], data)))
	}
	if slices.ContainsFunc(o.never, func(prefix string) bool { return prefix != "" && bytes.HasPrefix(data, []byte(prefix)) }) {
		return known(op == expr.CmpOpNeq)
	}
	return maybe
}

func (p Packet) link(name string) operand {
	if name == "" {
		return operand{never: []string{"lo\x00", "docker", "virbr", p.Prefix}}
	}
	return operand{value: append([]byte(name), make([]byte, nft.LinkNameSize)...)[:nft.LinkNameSize]}
}

func word(bits uint32) operand { return operand{value: binary.NativeEndian.AppendUint32(nil, bits)} }

func (p Packet) load(e expr.Any) (o operand) {
	family, source, protocolAt := byte(unix.NFPROTO_IPV4), uint32(12), uint32(9)
	if p.IPv6 {
		family, source, protocolAt = unix.NFPROTO_IPV6, 8, 6
	}
	var protocol operand
	if p.Protocol != 0 {
		protocol.value = []byte{p.Protocol}
	}
	switch e := e.(type) {
	case *expr.Meta:
		switch {
		case e.Key == expr.MetaKeyNFPROTO:
			o.value = []byte{family}
		case e.Key == expr.MetaKeyL4PROTO:
			return protocol
		case e.Key == expr.MetaKeyIIFNAME:
			return p.link(p.In)
		case e.Key == expr.MetaKeyOIFNAME:
			return p.link(p.Out)
		case e.Key == expr.MetaKeyIIF, e.Key == expr.MetaKeyOIF:
			o.never = []string{string(word(1).value)} // the index of lo in every namespace
		case e.Key == expr.MetaKeyMARK && p.DNAT:
			return word(0)
		}
	case *expr.Ct:
		switch e.Key {
		case expr.CtKeySTATE:
			return word(p.stateBits())
		case expr.CtKeySTATUS:
			return word(p.statusBits())
		}
	case *expr.Payload:
		switch end := e.Offset + e.Len; {
		case e.Base == expr.PayloadBaseTransportHeader && end <= 4 && p.Port != 0:
			o.value = binary.BigEndian.AppendUint16(binary.BigEndian.AppendUint16(nil, clientPort), p.Port)[e.Offset:end]
		case e.Base != expr.PayloadBaseNetworkHeader:
		case e.Offset == source && int(e.Len) <= p.Source.BitLen()/8:
			o.value = p.Source.AsSlice()[:e.Len]
		case e.Offset == protocolAt && e.Len == 1:
			return protocol
		}
	}
	return o
}

// match evaluates an extension of iptables.
func (p Packet) match(e *expr.Match) answer {
	switch m := e.Info.(type) {
	case *xt.Comment:
		return yes
	case *xt.Tcp:
		ports := p.ports(m.SrcPorts, m.DstPorts, m.InvFlags&xt.TcpInvSrcPorts != 0, m.InvFlags&xt.TcpInvDestPorts != 0)
		if m.FlagsMask != 0 || m.Option != 0 {
			return min(ports, maybe)
		}
		return ports
	case *xt.Udp:
		return p.ports(m.SrcPorts, m.DstPorts, m.InvFlags&xt.UdpInvSrcPorts != 0, m.InvFlags&xt.UdpInvDestPorts != 0)
	case *xt.ConntrackMtinfo3:
		return p.conntrack(&m.ConntrackMtinfo2)
	case *xt.Unknown:
		b := []byte(*m)
		isMultiport := e.Name == "multiport" && e.Rev == 1 && len(b) >= multiportSize
		switch {
		case isMultiport && b[0] == multiportDestination && p.Port != 0:
			listed := slices.ContainsFunc(multiports(b), func(ports [2]uint16) bool { return inRange(ports, p.Port) })
			return known(listed != (b[multiportSize-1] != 0))
		case e.Name == "state" && len(b) >= 4: // struct xt_state_info
			return known(binary.NativeEndian.Uint32(b)&p.stateBits() != 0)
		case e.Name == "mark" && e.Rev == 1 && len(b) >= 9 && p.DNAT: // struct xt_mark_mtinfo1
			return known((binary.NativeEndian.Uint32(b) == 0) != (b[8] != 0))
		}
	}
	return maybe
}

func inRange(ports [2]uint16, port uint16) bool { return ports[0] <= port && port <= ports[1] }

func (p Packet) ports(source, destination [2]uint16, notSource, notDestination bool) answer {
	if p.Port == 0 {
		return maybe
	}
	return known(inRange(source, clientPort) != notSource && inRange(destination, p.Port) != notDestination)
}

func (p Packet) conntrack(m *xt.ConntrackMtinfo2) answer {
	state := p.stateBits()
	if p.State == Untracked {
		state = xtUntracked
	}
	if p.DNAT {
		state |= xtStateDNAT
	}
	switch xt.ConntrackFlags(m.MatchFlags) &^ xt.ConntrackStateAlias {
	case xt.ConntrackState:
		return known((uint32(m.StateMask)&state != 0) != (m.InvertFlags != 0))
	case xt.ConntrackStatus:
		return known((uint32(m.StatusMask)&p.statusBits() != 0) != (m.InvertFlags != 0))
	}
	return maybe
}

// multiportSize is that of struct xt_multiport_v1 (linux/netfilter/xt_multiport.h):
// which end's ports it is about, how many, 15 ports, whether a range begins with each,
// and whether all others are meant.
const multiportSize = 1 + 1 + 15*2 + 15 + 1

const multiportDestination = 1 // XT_MULTIPORT_DESTINATION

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
		order := bytes.Compare(e.Key, last.Key)
		later := order > 0 || order == 0 && !e.IntervalEnd // an interval may start where another ends
		if later && bytes.Compare(e.Key, key) <= 0 {
			last = e
		}
	}
	return last, last.Key != nil && !last.IntervalEnd && (intervals || bytes.Equal(last.Key, key))
}
