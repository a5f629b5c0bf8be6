package router

import (
	"net/http"
	"testing"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

func TestRootIsRequestedAsTheProxyWouldForwardIt(t *testing.T) {
	address := startUpstream(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.Header.Get("X-Forwarded-Proto") + "://" + r.Host + r.URL.Path {
		case "https://shop.test/":
			w.WriteHeader(http.StatusOK)
		case "https://wiki.test/":
			http.Redirect(w, r, "/Main_Page", http.StatusFound)
		case "https://login.test/":
			http.Redirect(w, r, "https://other.test/", http.StatusFound)
		case "https://cookie.test/":
			w.Header().Set("Set-Cookie", "seen=1")
			fallthrough
		case "https://loop.test/":
			http.Redirect(w, r, "https://"+r.Host+"/", http.StatusMovedPermanently)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	hosts := func(names ...string) swarm.RouteRule { return swarm.RouteRule{Match: swarm.MatchHost, Values: names} }
	shopWith := func(match swarm.RouteMatch, value string) swarm.RouteRule {
		return swarm.RouteRule{Match: swarm.MatchAll, Rules: []swarm.RouteRule{hosts("shop.test"), {Match: match, Values: []string{value}}}}
	}
	for want, route := range map[string]swarm.Route{
		"wiki.test/ returns 500":    {Rule: hosts("wiki.test")},
		"login.test/ returns 500":   {Rule: hosts("login.test", "other.test")},
		"login.test/ returns 302":   {Rule: hosts("login.test")},
		"shop.test/api returns 200": {Rule: shopWith(swarm.MatchPrefix, "/api"), Steps: []swarm.RouteStep{{Path: &swarm.PathStep{Strip: []string{"/api"}}}}},
		"shop.test/ returns 200": {
			Rule:  hosts("www.shop.test", "shop.test"),
			Steps: []swarm.RouteStep{{Redirect: &swarm.RedirectStep{Pattern: `^https://www\.(.*)`, To: "https://$1"}}, {Allow: []string{"192.0.2.1"}}},
		},
		"cookie.test/ returns 301":                        {Rule: hosts("cookie.test")},
		"loop.test/ returns 508 (it redirects to itself)": {Rule: hosts("loop.test")},
		"": {Rule: shopWith(swarm.MatchMethod, "POST")},
	} {
		route.Port, route.TLS = 80, true
		got, ok := new(Client).RequestRoot(t.Context(), route, address, swarm.RoutePort{Port: 80})
		if ok != (want != "") || ok && got.String() != want {
			t.Errorf("got %q, %t, want %q", got, ok, want)
		}
	}
}

func TestMaintenancePageIsNoFailedRequest(t *testing.T) {
	for maintenance, want := range map[bool]int{false: 1, true: 0} {
		h := newHarness(t)
		broken := startUpstream(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) })
		h.addRoute("shop.test", func(r *swarm.Route) { r.Maintenance.Enabled = maintenance }, broken)
		h.apply()
		h.get(h.client(false), "http://shop.test/")
		got := h.summarizeOutcomes(h.table.Routes[0].Service, time.Hour)[0].Counts
		if got.Failed != want || len(h.failed.drain()) != want {
			t.Errorf("maintenance %t: counted %+v, want %d failures", maintenance, got, want)
		}
	}
}

// The proxy has released the replica by the time that it records such a request.
func TestRequestAbandonedAfterALongWaitMakesItsServiceSuspect(t *testing.T) {
	for waited, want := range map[time.Duration]int{-time.Hour: 0, time.Minute: 1} {
		h := newHarness(t)
		h.addRoute("shop.test", func(*swarm.Route) {}, startUpstream(t, func(http.ResponseWriter, *http.Request) {}))
		h.apply()
		for _, r := range h.current.Load().routes {
			h.endOutcome(&exchange{route: r, start: time.Now().Add(-waited)}, outcomeSample{}, textResponse(statusClientClosedRequest, ""))
		}
		if got := len(h.failed.drain()); got != want {
			t.Errorf("after %s: %d suspect services, want %d", waited, got, want)
		}
	}
}
