package certificates

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"github.com/miekg/dns"
)

// propagationAt sends all queries to one server.
func propagationAt(address string) propagation {
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	return propagation{port: netip.MustParseAddrPort(address).Port(), resolver: &net.Resolver{PreferGo: true, Dial: dial}}
}

func TestWaitForRecordEndsWithoutError(t *testing.T) {
	const never = 24 * time.Hour
	for name, c := range map[string]struct {
		before      visibility
		failures    int
		delay, want time.Duration
	}{
		"slow provider":       {missingPublicly, 0, 15 * time.Minute, 15 * time.Minute},
		"very slow provider":  {missingPublicly, 9, 50 * time.Minute, 50 * time.Minute},
		"internal zone":       {missingLocally, 0, never, 2 * time.Minute},
		"internal zone again": {missingLocally, 1, never, 8 * time.Minute},
		"no server":           {unknown, 0, never, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			err := awaitRecord(t.Context(), c.failures, func() visibility {
				if time.Since(began) < c.delay {
					return c.before
				}
				return published
			})
			if waited := time.Since(began); err != nil || waited != c.want {
				t.Errorf("%s: waited %s, err = %v; want %s", name, waited, err, c.want)
			}
		})
	}
}

func TestCNAMEIsNotAPublishedRecord(t *testing.T) {
	resp := &dns.Msg{MsgHdr: dns.MsgHdr{Authoritative: true}, Answer: []dns.RR{&dns.CNAME{Target: "example.org."}}}
	for server, want := range map[string]visibility{"192.0.2.1": missingPublicly, "10.0.0.1": missingLocally} {
		if got := visibilityIn(resp, netip.MustParseAddr(server), "value"); got != want {
			t.Errorf("on %s: visibility = %d, want %d", server, got, want)
		}
	}
}

// wildcardZone has `*.example.org CNAME example.org`, and delegates the challenge of shop.example.org.
// It has every TXT record already.
func wildcardZone(w dns.ResponseWriter, req *dns.Msg) {
	q, record := req.Question[0], ""
	switch {
	case q.Qtype == dns.TypeTXT:
		record = "TXT " + acme.Challenge{}.DNS01KeyAuthorization()
	case dns.CountLabel(q.Name) == 2 && q.Qtype == dns.TypeNS:
		record = "NS ns.example.net."
	case q.Name == "ns.example.net." && q.Qtype == dns.TypeA:
		record = "A 127.0.0.1"
	case q.Name == "_acme-challenge.shop.example.org.":
		record = "CNAME shop.example.net."
	case strings.HasSuffix(q.Name, ".example.org.") && !strings.HasSuffix(q.Name, "shop.example.org."):
		record = "CNAME example.org."
	}
	resp := new(dns.Msg).SetReply(req)
	resp.Authoritative = true
	if record != "" {
		answer, _ := dns.NewRR(q.Name + " " + record)
		resp.Answer = []dns.RR{answer}
	}
	w.WriteMsg(resp)
}

// zoneProvider accepts the records whose names end in it.
type zoneProvider string

func (zoneProvider) Remove(context.Context, string, string) error { return nil }

func (z zoneProvider) Set(_ context.Context, name, _ string) error {
	if !strings.HasSuffix(name, string(z)) {
		return errors.New("no such zone")
	}
	return nil
}

func TestRecordFollowsDelegationButNoWildcard(t *testing.T) {
	conn, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	go dns.ActivateAndServe(nil, conn, dns.HandlerFunc(wildcardZone))
	for _, c := range []struct{ host, zone, want string }{
		{"example.org", ".", "_acme-challenge.example.org."},
		{"shop.example.org", ".", "shop.example.net."},
		{"shop.example.org", "example.org.", "_acme-challenge.shop.example.org."},
	} {
		o := &ordering{term: &term{Renewer: New(Config{Records: zoneProvider(c.zone)})}}
		o.propagation = propagationAt(conn.LocalAddr().String())
		got, err := o.setRecords(t.Context(), []validation{{challenge: acme.Challenge{Identifier: acme.Identifier{Value: c.host}}}})
		if err != nil || got[0].name != c.want {
			t.Errorf("%+v: got %v, %v", c, got, err)
		}
	}
}
