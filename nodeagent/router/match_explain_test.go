package router

import (
	"fmt"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestExplainReportsRouting(t *testing.T) {
	h := newHarness(t)
	h.table.Certificates = []Certificate{selfSignedCert(t, host)}
	replica := startUpstream(t, respondWith("hello"))
	h.addRoute(host, func(r *swarm.Route) { r.TLS = false }, replica)
	h.addRoute("closed.org", func(r *swarm.Route) { r.Closed = "for a reason" })
	h.addRoute("to.org", func(r *swarm.Route) {
		r.Steps = []swarm.RouteStep{{Auth: &swarm.AuthStep{Users: []string{"ana:$apr1$x$y"}}}, {Redirect: &swarm.RedirectStep{Scheme: "https"}}}
	})
	h.addRoute("c.org", nil, replica)
	h.addRoute("c.org/admin/", func(r *swarm.Route) {
		r.Priority, r.Rule = 1, swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{{Match: swarm.MatchHost, Values: []string{"c.org"}}, {Match: swarm.MatchPrefix, Values: []string{"/admin/"}}}}
	})
	for url, want := range map[string]string{
		"http://" + host + "/a?b":   host + "  [{task at " + replica + " }]",
		"https://" + host:           " http []",
		"http://nowhere.org/":       "  []",
		"http://c.org/admin%2Fx":    "c.org " + ambiguousPathReason + " []",
		"https://CLOSED.org.:443/x": "closed.org for a reason []",
		"http://to.org/a?b":         "to.org https://to.org/a?b []",
	} {
		found := h.explain(url)
		if got := fmt.Sprint(found.Route, " ", found.Closed, found.To, found.Scheme, " ", found.Replicas); got != want {
			t.Errorf("%s: got %q, want %q", url, got, want)
		}
	}
	if found := h.explain("https://" + host); time.Until(found.Expires) < time.Minute {
		t.Errorf("certificate expiry = %v, want a time in the future", found.Expires)
	}
	if found := h.explain("https://closed.org"); !found.Expires.IsZero() {
		t.Error("got a certificate expiry for a host without a certificate")
	}
}
