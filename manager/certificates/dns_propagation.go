package certificates

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/gitswarm/gitswarm/internal/util/netutil/dialguard"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
)

const (
	maxPropagationWait      = time.Hour
	propagationPollInterval = 2 * time.Second
)

// visibility is what a zone's nameservers reveal about a record. Greater values take precedence.
type visibility int

const (
	unknown         visibility = iota // no server responds
	published                         // on all servers that respond
	missingLocally                    // on a server that the CA may not use, such as an internal copy of the zone
	missingPublicly                   // on an authoritative server on the Internet
)

// propagationWaits is how long to wait for a record, by the number of failed orders. The wait grows
// because the provider may have been too slow for the last one.
var propagationWaits = [...][3]time.Duration{
	unknown:         {0, 2 * time.Minute, 20 * time.Minute},
	missingLocally:  {2 * time.Minute, 8 * time.Minute, 20 * time.Minute},
	missingPublicly: {20 * time.Minute, maxPropagationWait, maxPropagationWait},
}

// awaitRecord polls until a record is published or has had its time. A missing record is not an
// error, because the CA may see other nameservers than this host does.
func awaitRecord(ctx context.Context, failures int, check func() visibility) error {
	began, worst := time.Now(), unknown
	for {
		now := check()
		worst = max(worst, now) // a lost response must not end the wait
		waits := propagationWaits[worst]
		if now == published || time.Since(began) >= waits[min(failures, len(waits)-1)] {
			return ctx.Err()
		}
		if err := sleep.For(ctx, propagationPollInterval); err != nil {
			return err
		}
	}
}

// propagation queries the nameservers of a zone directly, so that no cache hides a new record. The
// zero value finds them with the system resolver.
type propagation struct {
	resolver *net.Resolver
	port     uint16 // nameserver port; defaults to 53
}

// target returns the name to which a challenge is delegated, or else name itself.
func (s propagation) target(ctx context.Context, name string) string {
	name, _ = followDelegation(name, func(name string) (*dns.Msg, error) { // the CA reports unreachable servers
		// A resolver that the CA shares must not cache the absence of the record.
		_, parent, _ := strings.Cut(strings.TrimPrefix(name, wildcardProbe), ".")
		for _, server := range s.nameservers(ctx, parent) {
			if resp, err := query(ctx, server, name, dns.TypeCNAME); err == nil && resp.Authoritative {
				return resp, nil
			}
		}
		return nil, errors.New("no nameserver responded")
	})
	return name
}

// await waits for a record to reach all nameservers of its zone, because the CA may query any of them.
func (s propagation) await(ctx context.Context, name, value string, failures int) error {
	servers := s.nameservers(ctx, name)
	return awaitRecord(ctx, failures, func() (worst visibility) {
		for _, server := range servers {
			if resp, err := query(ctx, server, name, dns.TypeTXT); err == nil {
				worst = max(worst, visibilityIn(resp, server.Addr(), value))
			}
		}
		return worst
	})
}

// sharedAddresses (RFC 6598) are those of VPNs such as Tailscale.
var sharedAddresses = netip.MustParsePrefix("100.64.0.0/10")

func visibilityIn(resp *dns.Msg, server netip.Addr, value string) visibility {
	hasValue := func(record dns.RR) bool {
		text, ok := record.(*dns.TXT)
		return ok && strings.Join(text.Txt, "") == value
	}
	switch {
	case slices.ContainsFunc(resp.Answer, hasValue):
		return published
	case !resp.Authoritative || dialguard.IsInternal(server) || sharedAddresses.Contains(server):
		return missingLocally
	}
	return missingPublicly
}

// nameservers returns the addresses of the authoritative servers for name's zone.
func (s propagation) nameservers(ctx context.Context, name string) (servers []netip.AddrPort) {
	resolver := cmp.Or(s.resolver, net.DefaultResolver)
	for at, end := 0, false; !end; at, end = dns.NextLabel(name, at) {
		found, _ := resolver.LookupNS(ctx, name[at:])
		if len(found) == 0 {
			continue
		}
		if target, err := resolver.LookupCNAME(ctx, name[at:]); err == nil && !strings.EqualFold(target, name[at:]) {
			continue // these are the target's servers
		}
		for _, server := range found {
			addresses, _ := resolver.LookupNetIP(ctx, "ip", server.Host)
			for _, address := range addresses {
				servers = append(servers, netip.AddrPortFrom(address.Unmap(), cmp.Or(s.port, 53)))
			}
		}
		break
	}
	return servers
}

func query(ctx context.Context, server netip.AddrPort, name string, kind uint16) (*dns.Msg, error) {
	client := &dns.Client{Timeout: 5 * time.Second}
	resp, _, err := client.ExchangeContext(ctx, question(name, kind), server.String())
	if err == nil && resp.Truncated { // many challenges may be delegated to one name
		client.Net = "tcp"
		resp, _, err = client.ExchangeContext(ctx, question(name, kind), server.String())
	}
	return resp, err
}
