package dns

import (
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/miekg/dns"

	"github.com/gitswarm/gitswarm/swarm"
)

// answer fills in the reply if the name is the zone's. A name that stands for
// nothing at present, or for no record of the type asked for, has an empty
// answer: the name is there. None carries a SOA record, so that nobody keeps it
// (RFC 2308 section 5).
func (z *Zone) answer(q dns.Question, reply *dns.Msg) bool {
	name := strings.ToLower(strings.TrimSuffix(q.Name, "."))
	reply.Authoritative = z.answerAddress(name, q, reply) || z.answerPort(name, q, reply) || z.answerName(name, q, reply) ||
		z.answerLocalDomain(name, q, reply)
	return reply.Authoritative
}

// answerAddress answers "4.3.2.1.in-addr.arpa", or the like of IPv6, with who has
// the address.
func (z *Zone) answerAddress(name string, q dns.Question, reply *dns.Msg) bool {
	ip, ok := reversed(name)
	if !ok {
		return false
	}
	h, known := z.owners.Get(ip)
	switch {
	case known && asks(q, dns.TypePTR):
		reply.Answer = append(reply.Answer, &dns.PTR{Hdr: rrHeader(q.Name, dns.TypePTR, taskTTL), Ptr: h.name + "."})
	case known:
	case !z.owns(ip) && !ip.IsLoopback():
		return false
	default:
		reply.Rcode = dns.RcodeNameError
	}
	return true
}

// answerPort answers _PORT._PROTOCOL.NAME (RFC 2782) with a record for each
// address that NAME has. PORT is a number, for within a network all are open, or
// what the service calls it.
func (z *Zone) answerPort(name string, q dns.Question, reply *dns.Msg) bool {
	port, rest, _ := strings.Cut(name, ".")
	protocol, rest, _ := strings.Cut(rest, ".")
	a, known := z.find(rest)
	if !known || !strings.HasPrefix(port, "_") || !strings.HasPrefix(protocol, "_") {
		return false
	}

	reply.Rcode = dns.RcodeNameError
	if len(a.addresses) == 0 {
		reply.Rcode = dns.RcodeSuccess // nobody is there to ask for it
	}
	for _, i := range rand.Perm(len(a.addresses)) {
		if a.addresses[i].Is6() {
			continue // whoever has it has one of IPv4 too
		}
		by, _ := z.owners.Get(a.addresses[i])
		number := by.port(port[1:], protocol[1:])
		if number == 0 {
			continue
		}
		reply.Rcode = dns.RcodeSuccess
		if asks(q, dns.TypeSRV) {
			target := by.name + "."
			reply.Answer = append(reply.Answer, &dns.SRV{Hdr: rrHeader(q.Name, dns.TypeSRV, a.ttl), Weight: 1, Port: number, Target: target})
			reply.Extra = append(reply.Extra, &dns.A{Hdr: rrHeader(target, dns.TypeA, a.ttl), A: a.addresses[i].AsSlice()})
		}
	}
	return true
}

// port is the number of a port, 0 if there is none of that name.
func (o owner) port(name, protocol string) uint16 {
	if !slices.Contains([]swarm.Protocol{swarm.TCP, swarm.UDP, swarm.SCTP}, swarm.Protocol(protocol)) {
		return 0
	}
	if number, err := strconv.ParseUint(name, 10, 16); err == nil {
		return uint16(number)
	}
	for _, p := range o.ports {
		if p.Name == name && string(p.Protocol) == protocol {
			return p.Port
		}
	}
	return 0
}

func (z *Zone) answerName(name string, q dns.Question, reply *dns.Msg) bool {
	a, known := z.find(name)
	switch {
	case !known && z.vacant(name):
		reply.Rcode = dns.RcodeNameError
	case !known:
		return false
	}
	for _, i := range rand.Perm(len(a.addresses)) {
		switch ip := a.addresses[i]; {
		case ip.Is4() && asks(q, dns.TypeA):
			reply.Answer = append(reply.Answer, &dns.A{Hdr: rrHeader(q.Name, dns.TypeA, a.ttl), A: ip.AsSlice()})
		case ip.Is6() && asks(q, dns.TypeAAAA):
			reply.Answer = append(reply.Answer, &dns.AAAA{Hdr: rrHeader(q.Name, dns.TypeAAAA, a.ttl), AAAA: ip.AsSlice()})
		}
	}
	return true
}

// vacant reports whether the name is that of a slot without a healthy task:
// "web.7", "web.7.shop". No domain has such a name, so nobody is asked for it.
func (z *Zone) vacant(name string) bool {
	labels := strings.Split(name, ".")
	slot := slices.IndexFunc(labels, func(label string) bool {
		_, err := strconv.ParseUint(label, 10, 32)
		return err == nil
	})
	if slot < 1 {
		return false
	}
	_, known := z.find(strings.Join(slices.Delete(labels, slot, slot+1), "."))
	return known
}

func asks(q dns.Question, kind uint16) bool { return q.Qtype == kind || q.Qtype == dns.TypeANY }

func rrHeader(name string, kind uint16, ttl uint32) dns.RR_Header {
	return dns.RR_Header{Name: name, Rrtype: kind, Class: dns.ClassINET, Ttl: ttl}
}

// reversed parses "4.3.2.1.in-addr.arpa", or 32 digits before "ip6.arpa" (RFC
// 3596 section 2.5).
func reversed(name string) (netip.Addr, bool) {
	if nibbles, six := strings.CutSuffix(name, ".ip6.arpa"); six {
		digits := strings.Split(nibbles, ".")
		slices.Reverse(digits)
		b, err := hex.DecodeString(strings.Join(digits, ""))
		ip, ok := netip.AddrFromSlice(b)
		return ip, err == nil && ok && ip.Is6() && len(digits) == 2*len(b)
	}
	digits, ok := strings.CutSuffix(name, ".in-addr.arpa")
	parts := strings.Split(digits, ".")
	if !ok || len(parts) != 4 {
		return netip.Addr{}, false
	}
	ip, err := netip.ParseAddr(fmt.Sprintf("%s.%s.%s.%s", parts[3], parts[2], parts[1], parts[0]))
	return ip, err == nil
}
