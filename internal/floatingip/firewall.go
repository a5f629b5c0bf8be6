package floatingip

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

const (
	tableName      = "gitswarm-floating-ip"
	arpOutputHook  = 1    // NF_ARP_OUT
	afterConntrack = -150 // and before destination NAT

	networkHeader   = expr.PayloadBaseNetworkHeader
	transportHeader = expr.PayloadBaseTransportHeader
)

// ruleset describes the nftables rules of a node that has the address.
type ruleset struct {
	ip       netip.Addr
	link     link
	draining bool     // the node is a former holder
	hops     []string // of a holder: the nodes that are draining
}

// tables returns the table that sees IP packets, and the one that sees ARP or NDP.
func (r ruleset) tables() (ip, neighbor *nftables.Table) {
	if r.ip.Is4() {
		return &nftables.Table{Name: tableName, Family: nftables.TableFamilyIPv4}, &nftables.Table{Name: tableName, Family: nftables.TableFamilyARP}
	}
	table := &nftables.Table{Name: tableName, Family: nftables.TableFamilyIPv6}
	return table, table
}

// leaseSet contains the address until the lease ends. Unlike the lifetime of an address, the timeout
// of an element is exact, because the kernel checks it at every lookup.
func (r ruleset) leaseSet() *nftables.Set {
	_, table := r.tables()
	set := &nftables.Set{Table: table, Name: "lease", KeyType: nftables.TypeIP6Addr, HasTimeout: true}
	if r.ip.Is4() {
		set.KeyType = nftables.TypeIPAddr
	}
	return set
}

func (r ruleset) queueLease(c *nftables.Conn, remaining time.Duration) error {
	c.FlushSet(r.leaseSet())
	if remaining < 10*time.Millisecond { // less than a jiffy could mean no timeout
		return nil
	}
	return c.SetAddElements(r.leaseSet(), []nftables.SetElement{{Key: r.ip.AsSlice(), Timeout: remaining}})
}

func queueRemoval(c *nftables.Conn) {
	for _, family := range []nftables.TableFamily{nftables.TableFamilyARP, nftables.TableFamilyIPv4, nftables.TableFamilyIPv6} {
		c.DelTable(c.AddTable(&nftables.Table{Name: tableName, Family: family})) // deleting a missing table would fail
	}
}

func (r ruleset) queueRules(c *nftables.Conn) error {
	queueRemoval(c)
	ip, neighbor := r.tables()
	c.AddTable(ip)
	c.AddTable(neighbor)
	if err := c.AddSet(r.leaseSet(), nil); err != nil {
		return err
	}
	add := func(table *nftables.Table, name string, hook nftables.ChainHook, rules [][]expr.Any) {
		chain := c.AddChain(&nftables.Chain{
			Table: table, Name: name, Type: nftables.ChainTypeFilter, Hooknum: &hook, Priority: nftables.ChainPriorityRef(afterConntrack),
		})
		for _, rule := range rules {
			c.AddRule(&nftables.Rule{Table: table, Chain: chain, Exprs: rule})
		}
	}
	if r.ip.Is4() {
		add(neighbor, "fence", arpOutputHook, r.arpFence())
	} else {
		add(neighbor, "fence", *nftables.ChainHookOutput, r.ndpFence())
	}
	add(ip, "handover", *nftables.ChainHookPrerouting, r.handover())
	return nil
}

// arpFence drops ARP replies without a lease. A request would also update its recipient's cache, so
// it gets the node's own address as its sender.
func (r ruleset) arpFence() [][]expr.Any {
	const operation, sender = 6, 14
	fromIP := match(networkHeader, sender, r.ip.AsSlice()...)
	return [][]expr.Any{
		slices.Concat(fromIP, match(networkHeader, operation, 0, arpRequest), []expr.Any{
			&expr.Immediate{Register: 1, Data: r.link.own.AsSlice()},
			&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: networkHeader, Offset: sender, Len: 4},
		}),
		r.dropWithoutLease(networkHeader, sender),
	}
}

// ndpFence is arpFence for IPv6.
func (r ruleset) ndpFence() [][]expr.Any {
	const flowLabel, source, target = 2, 8, 8
	icmp := matchMeta(expr.MetaKeyL4PROTO, unix.IPPROTO_ICMPV6)
	return [][]expr.Any{
		slices.Concat(icmp, match(transportHeader, 0, neighborSolicitation), match(networkHeader, source, r.ip.AsSlice()...), []expr.Any{
			&expr.Immediate{Register: 1, Data: r.link.own.AsSlice()},
			&expr.Payload{
				OperationType: expr.PayloadWrite, SourceRegister: 1, Base: networkHeader, Offset: source, Len: 16,
				// The library sends the flag only together with a header checksum, which IPv6 lacks.
				// The flow label takes that update, since any value is valid there.
				CsumType: expr.CsumTypeInet, CsumOffset: flowLabel, CsumFlags: unix.NFT_PAYLOAD_L4CSUM_PSEUDOHDR,
			},
		}),
		slices.Concat(icmp, match(transportHeader, 0, neighborAdvertisement), r.dropWithoutLease(transportHeader, target)),
	}
}

func (r ruleset) dropWithoutLease(base expr.PayloadBase, offset uint32) []expr.Any {
	isIP := match(base, offset, r.ip.AsSlice()...)
	load := isIP[0] // again, because nft cannot list a rule that uses a register twice
	return append(isIP, load, &expr.Lookup{SourceRegister: 1, SetName: r.leaseSet().Name, Invert: true}, &expr.Verdict{Kind: expr.VerdictDrop})
}

// handover keeps TCP connections alive when the address moves. The holder passes segments of connections
// that it does not know to the draining nodes, and no node resets them.
func (r ruleset) handover() [][]expr.Any {
	const flags, syn = 13, 0x02
	destination := uint32(24)
	if r.ip.Is4() {
		destination = 16
	}
	device := binary.NativeEndian.AppendUint32(nil, uint32(r.link.index))
	unknown := slices.Concat(
		match(networkHeader, destination, r.ip.AsSlice()...), matchMeta(expr.MetaKeyIIF, device...), matchMeta(expr.MetaKeyL4PROTO, unix.IPPROTO_TCP),
		bitsClear(&expr.Payload{DestRegister: 1, Base: transportHeader, Offset: flags, Len: 1}, syn),
		bitsClear(&expr.Ct{Register: 1, Key: expr.CtKeySTATE}, binary.NativeEndian.AppendUint32(nil, expr.CtStateBitESTABLISHED|expr.CtStateBitUNTRACKED)...),
	)
	for _, text := range r.hops {
		if hop, err := netip.ParseAddr(text); err == nil && hop.Is4() == r.ip.Is4() {
			unknown = append(unknown, &expr.Immediate{Register: 1, Data: hop.AsSlice()}, &expr.Immediate{Register: 2, Data: device},
				&expr.Dup{RegAddr: 1, RegDev: 2, IsRegDevSet: true})
		}
	}
	if r.draining || len(r.hops) > 0 {
		unknown = append(unknown, &expr.Verdict{Kind: expr.VerdictDrop})
	}
	return [][]expr.Any{unknown} // even without a verdict, it turns connection tracking on
}

func match(base expr.PayloadBase, offset uint32, value ...byte) []expr.Any {
	return []expr.Any{&expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: uint32(len(value))}, &expr.Cmp{Register: 1, Data: value}}
}

func matchMeta(key expr.MetaKey, value ...byte) []expr.Any {
	return []expr.Any{&expr.Meta{Register: 1, Key: key}, &expr.Cmp{Register: 1, Data: value}}
}

func bitsClear(load expr.Any, mask ...byte) []expr.Any {
	zero := make([]byte, len(mask))
	return []expr.Any{
		load, &expr.Bitwise{SourceRegister: 1, DestRegister: 1, Len: uint32(len(mask)), Mask: mask, Xor: zero},
		&expr.Cmp{Register: 1, Data: zero},
	}
}
