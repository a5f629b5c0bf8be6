package firewall

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"golang.org/x/sys/unix"
)

// Numbers and layouts of linux/netfilter_ipv4/ip_tables.h, linux/netfilter_ipv6/ip6_tables.h and
// linux/netfilter/x_tables.h. They are part of the kernel's interface.
const (
	legacyInfo    = 64 // IPT_SO_GET_INFO
	legacyEntries = 65 // IPT_SO_GET_ENTRIES

	legacyAccept = -2 // -NF_ACCEPT - 1
	legacyDrop   = -1 // -NF_DROP - 1
	legacyReturn = -5 // XT_RETURN

	invertIn, invertOut, invertSource, invertDestination, invertProtocol = 0x01, 0x02, 0x08, 0x10, 0x40

	legacyNameSize  = 32
	extensionHeader = 32 // of a match or a target: size, name and revision
	legacyHooks     = 5
)

// legacyFamily describes struct ipt_entry or struct ip6t_entry.
type legacyFamily struct {
	family        nftables.TableFamily
	names         string // the file that lists the loaded tables
	domain, level int
	address       int    // the size of an address
	source        uint32 // the offset of the source address in a packet
	flags         int    // the offset of the flags, which the inversion flags follow
	gotoFlag      byte
	offsets       int // the offset of target_offset, which next_offset follows
	size          int
}

var legacyFamilies = []legacyFamily{
	{nftables.TableFamilyIPv4, "ip_tables_names", unix.AF_INET, unix.IPPROTO_IP, 4, 12, 82, 0x02, 88, 112},
	{nftables.TableFamilyIPv6, "ip6_tables_names", unix.AF_INET6, unix.IPPROTO_IPV6, 16, 8, 131, 0x04, 140, 168},
}

// UsesLegacy reports whether iptables-legacy has a filter table.
func UsesLegacy() bool { return slices.ContainsFunc(legacyFamilies, legacyFamily.loaded) }

func (f legacyFamily) loaded() bool {
	names, _ := os.ReadFile("/proc/thread-self/net/" + f.names) // missing unless the module is loaded
	return slices.Contains(strings.Fields(string(names)), "filter")
}

// ReadLegacy returns the chains of iptables-legacy, with their rules translated to nftables.
func ReadLegacy() (all Ruleset, failed error) {
	for _, f := range legacyFamilies {
		if !f.loaded() {
			continue
		}
		chains, err := f.read()
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("read the filter table of %stables-legacy: %w", familyNames[f.family], err))
		}
		all = append(all, chains...)
	}
	return all, failed
}

func (f legacyFamily) read() (Ruleset, error) {
	socket, err := unix.Socket(f.domain, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	if err != nil {
		return nil, err
	}
	defer func() { _ = unix.Close(socket) }()

	// Name, valid hooks, each hook's first entry, each hook's policy, number of entries, their size.
	info := make([]byte, legacyNameSize+4*(1+2*legacyHooks+2))
	copy(info, "filter")
	if err := f.getsockopt(socket, legacyInfo, info); err != nil {
		return nil, err
	}
	word := func(i int) uint32 { return binary.NativeEndian.Uint32(info[legacyNameSize+4*i:]) }
	size := word(1 + 2*legacyHooks + 1)

	const begin = legacyNameSize + 8 // behind the size, aligned
	answer := make([]byte, begin+int(size))
	copy(answer, "filter")
	binary.NativeEndian.PutUint32(answer[legacyNameSize:], size)
	if err := f.getsockopt(socket, legacyEntries, answer); err != nil {
		return nil, err
	}
	hooks, starts := []Hook{Input, Forward, Output}, map[int]string{}
	for _, hook := range hooks {
		starts[int(word(1+int(hook)))] = strings.ToUpper(hook.String())
	}
	t, err := f.parse(answer[begin:], starts)
	if err != nil {
		return nil, err
	}
	var all Ruleset
	for _, hook := range hooks {
		name := strings.ToUpper(hook.String())
		rules := t.rules[name]
		if len(rules) == 0 {
			return nil, fmt.Errorf("chain %s has no policy", name)
		}
		t.rules[name] = rules[:len(rules)-1] // the last entry is the policy
		policy, _ := t.apply(rules[len(rules)-1], Packet{})
		all = append(all, Chain{t, name, hook, policy.Kind == expr.VerdictDrop})
	}
	return all, nil
}

func (f legacyFamily) getsockopt(socket, option int, b []byte) error {
	size := uint32(len(b))
	_, _, errno := unix.Syscall6(unix.SYS_GETSOCKOPT, uintptr(socket), uintptr(f.level), uintptr(option),
		uintptr(unsafe.Pointer(&b[0])), uintptr(unsafe.Pointer(&size)), 0)
	if errno != 0 {
		return errno
	}
	return nil
}

// parse translates a table's entries. starts has the names of the built-in chains by their offsets.
func (f legacyFamily) parse(b []byte, starts map[int]string) (*Table, error) {
	t := &Table{Table: nftables.Table{Name: "filter", Family: f.family}, Legacy: true, rules: map[string][]*nftables.Rule{}}
	jumps, chain := map[*expr.Verdict]int{}, ""
	for at, size := 0, 0; at < len(b); at += size {
		if len(b)-at < f.size {
			return nil, errors.New("truncated entry")
		}
		entry := b[at:]
		target := int(binary.NativeEndian.Uint16(entry[f.offsets:]))
		if size = int(binary.NativeEndian.Uint16(entry[f.offsets+2:])); target < f.size || size < target+extensionHeader+4 || size > len(entry) {
			return nil, errors.New("entry has no target")
		}
		if name, first := starts[at]; first {
			chain = name
		}
		name, data := cString(entry[target+2:target+extensionHeader-1]), entry[target+extensionHeader:size]
		if name == "ERROR" { // names the user-defined chain that follows
			starts[at+size] = cString(data)
			continue
		}
		matches, err := f.matches(entry[f.size:target])
		if err != nil {
			return nil, err
		}
		var action expr.Any = &expr.Target{Name: name}
		if name == "" {
			code := int(int32(binary.NativeEndian.Uint32(data)))
			verdict := &expr.Verdict{Kind: legacyVerdict(code, at+size, entry[f.flags]&f.gotoFlag != 0)}
			jumps[verdict], action = code, verdict
		}
		t.rules[chain] = append(t.rules[chain], &nftables.Rule{Exprs: slices.Concat(f.header(entry), matches, []expr.Any{action})})
	}
	for verdict, to := range jumps {
		verdict.Chain = starts[to]
	}
	return t, nil
}

// legacyVerdict translates a standard target, which is a verdict or the offset of another entry.
func legacyVerdict(code, next int, isGoto bool) expr.VerdictKind {
	switch {
	case code == legacyDrop:
		return expr.VerdictDrop
	case code == legacyReturn:
		return expr.VerdictReturn
	case code <= legacyAccept: // a program that reads a queue may accept too
		return expr.VerdictAccept
	case code == next:
		return expr.VerdictContinue
	case isGoto:
		return expr.VerdictGoto
	}
	return expr.VerdictJump
}

// header translates the matches that every entry has: addresses, interfaces and the protocol.
func (f legacyFamily) header(entry []byte) (all []expr.Any) {
	compare := func(invert byte, data []byte, load ...expr.Any) {
		op := expr.CmpOpEq
		if entry[f.flags+1]&invert != 0 {
			op = expr.CmpOpNeq
		}
		if len(data) > 0 {
			all = append(append(all, load...), &expr.Cmp{Op: op, Data: data})
		}
	}
	unset := func(mask []byte) bool { return len(bytes.Trim(mask, "\x00")) == 0 }
	for i, invert := range []byte{invertSource, invertDestination} {
		if mask := entry[(2+i)*f.address:][:f.address]; !unset(mask) {
			compare(invert, entry[i*f.address:][:f.address],
				&expr.Payload{Base: expr.PayloadBaseNetworkHeader, Offset: f.source + uint32(i*f.address), Len: uint32(f.address)},
				&expr.Bitwise{Mask: mask, Xor: make([]byte, f.address)})
		}
	}
	links := entry[4*f.address:] // two names, then their masks, which cover the final zero unless the name ends in "+"
	compare(invertIn, links[:len(bytes.TrimRight(links[32:48], "\x00"))], &expr.Meta{Key: expr.MetaKeyIIFNAME})
	compare(invertOut, links[16:][:len(bytes.TrimRight(links[48:64], "\x00"))], &expr.Meta{Key: expr.MetaKeyOIFNAME})
	if protocol := binary.NativeEndian.Uint16(links[64:]); protocol != 0 {
		compare(invertProtocol, []byte{byte(protocol)}, &expr.Meta{Key: expr.MetaKeyL4PROTO})
	}
	if f.family == nftables.TableFamilyIPv4 && entry[f.flags]&0x01 != 0 { // IPT_F_FRAG
		all = append(all, &expr.Match{Name: "fragment"})
	}
	return all
}

func (f legacyFamily) matches(b []byte) (all []expr.Any, err error) {
	for len(b) >= extensionHeader {
		size := int(binary.NativeEndian.Uint16(b))
		if size < extensionHeader || size > len(b) {
			return nil, errors.New("truncated match")
		}
		m := &expr.Match{Name: cString(b[2 : extensionHeader-1]), Rev: uint32(b[extensionHeader-1])}
		if m.Info, err = xt.Unmarshal(m.Name, xt.TableFamily(f.family), m.Rev, b[extensionHeader:size]); err != nil {
			return nil, fmt.Errorf("match %s: %w", m.Name, err)
		}
		all, b = append(all, m), b[size:]
	}
	return all, nil
}

func cString(b []byte) string {
	text, _, _ := bytes.Cut(b, []byte{0})
	return string(text)
}
