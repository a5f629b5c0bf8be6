package router

import (
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestWideRangesDoNotIncludeLocalContainers(t *testing.T) {
	for _, c := range []struct {
		container, cidr string
		included        bool
	}{
		{"127.0.0.1/24", "127.0.0.0/8", false},
		{"127.0.0.1/24", "127.0.0.0/24", true},
		{"127.0.0.1/24", "203.0.113.7/32", true},
		{"127.0.0.2/24", "203.0.113.7/32", false},
		{"127.0.0.1/24", "0.0.0.0/0", true},
		{"127.0.0.2/24", "127.0.0.0/8", true}, // the client is not the container
	} {
		h := newHarness(t)
		h.table.Settings = &Settings{
			NATAddress: netip.MustParseAddr("203.0.113.7"),
			Containers: []netip.Prefix{netip.MustParsePrefix(c.container)}, Trusted: []netip.Prefix{netip.MustParsePrefix(c.cidr)},
		}
		h.table.Certificates = []Certificate{selfSignedCert(t, "allow.org")}
		upstream := startUpstream(t, func(w http.ResponseWriter, r *http.Request) { io.WriteString(w, "from "+r.Header.Get("X-Real-Ip")) })
		h.addRoute("open.org", nil, upstream)
		h.addRoute("allow.org", func(r *swarm.Route) { r.Steps = []swarm.RouteStep{{Allow: []string{c.cidr}}} }, upstream)
		h.addRoute("rule.org", func(r *swarm.Route) {
			r.Rule = swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{r.Rule, {Match: swarm.MatchClient, Values: []string{c.cidr}}}}
		}, upstream)
		h.apply()
		for request, want := range map[string]string{
			"GET / HTTP/1.1\r\nHost: allow.org":                                       "from 127.0.0.1",
			"GET / HTTP/1.1\r\nHost: rule.org":                                        "from 127.0.0.1",
			"GET / HTTP/1.1\r\nHost: open.org\r\nX-Forwarded-For: 192.0.2.1":          "from 192.0.2.1",
			"PROXY TCP4 192.0.2.1 192.0.2.2 1 80\r\nGET / HTTP/1.1\r\nHost: open.org": "from 192.0.2.1",
		} {
			if got := h.sendRaw(request + "\r\nConnection: close\r\n\r\n"); strings.Contains(got, want) != c.included {
				t.Errorf("%+v: %q got:\n%s", c, request, got)
			}
		}
		if status, _ := h.get(h.client(true), "https://allow.org/"); (status == http.StatusOK) != c.included {
			t.Errorf("%+v: HTTP/2 got status %d", c, status)
		}
	}
}
