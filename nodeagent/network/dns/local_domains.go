package dns

import (
	"net/netip"
	"slices"
	"strings"

	"github.com/miekg/dns"
)

// localDomains are public domains that resolve to the container's own node.
type localDomains struct {
	names   []string // lower case; *.example.org matches one label
	address netip.Addr
}

// WithLocalDomains returns the zone for one container in which the domains resolve to an IPv4 address.
func (z *Zone) WithLocalDomains(names []string, address netip.Addr) *Zone {
	personal := *z
	personal.local = localDomains{names, address}
	return &personal
}

// answerLocalDomain has no answer for a container on internal networks only, which cannot reach its node.
func (z *Zone) answerLocalDomain(name string, q dns.Question, reply *dns.Msg) bool {
	if len(z.local.names) == 0 || z.closed {
		return false
	}
	if _, parent, _ := strings.Cut(name, "."); !slices.Contains(z.local.names, name) && !slices.Contains(z.local.names, "*."+parent) {
		return false
	}
	if asks(q, dns.TypeA) {
		reply.Answer = append(reply.Answer, &dns.A{Hdr: rrHeader(q.Name, dns.TypeA, vipTTL), A: z.local.address.AsSlice()})
	}
	return true
}
