package router

import (
	"regexp"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

var previewHosts = swarm.PreviewHosts{
	{Production: "shop.org", Preview: "pr-42.shop.org"},
	{Production: "*.shop.org", Preview: "*.pr-42.shop.org"},
	{Production: "www.shop.org", Preview: "pr-42.www.shop.org"},
}

func TestPreviewLoginAnswersPreflightsWithoutWaking(t *testing.T) {
	const sibling, local = "https://pr-42.www.shop.org:8443", "http://localhost:3000"
	login := swarm.RouteStep{Auth: &swarm.AuthStep{Users: []string{sha1User}, CORSHosts: previewHosts}}
	plain := swarm.RouteStep{Auth: &swarm.AuthStep{Users: []string{sha1User}}}
	policy := swarm.RouteStep{Headers: &swarm.HeadersStep{Origins: &swarm.CrossOrigins{Origins: []string{local}}}}
	for name, c := range map[string]struct {
		steps                []swarm.RouteStep
		method, origin, want string
		allowed              bool
	}{
		"same preview":   {[]swarm.RouteStep{login}, "OPTIONS", sibling, `(?s) 200 .*Credentials: true.*Methods: PUT.*Headers: x-token`, true},
		"other preview":  {[]swarm.RouteStep{login}, "OPTIONS", "https://pr-43.shop.org", " 401 ", false},
		"lookalike":      {[]swarm.RouteStep{login}, "OPTIONS", "https://pr-42.shop.org.example.net", " 401 ", false},
		"no preflight":   {[]swarm.RouteStep{login}, "GET", sibling, " 401 ", true},
		"route's policy": {[]swarm.RouteStep{login, policy}, "OPTIONS", local, " 200 ", true},
		"production":     {[]swarm.RouteStep{plain, policy}, "OPTIONS", local, " 401 ", false},
	} {
		h, set := newPreviewHarness(t)
		h.table.Routes[0].Route.Steps = c.steps
		set(swarm.IsIdle)
		got := h.sendRaw(c.method + " / HTTP/1.1\r\nHost: pr-42.shop.org\r\nOrigin: " + c.origin +
			"\r\nAccess-Control-Request-Method: PUT\r\nAccess-Control-Request-Headers: x-token\r\nConnection: close\r\n\r\n")
		if !regexp.MustCompile(c.want).MatchString(got) || strings.Contains(got, "Allow-Origin: "+c.origin) != c.allowed {
			t.Errorf("%s: got\n%s", name, got)
		}
		if woken := h.previewsToWake(); len(woken) > 0 {
			t.Errorf("%s: woke %v", name, woken)
		}
	}
}

func TestPreviewRedirectsFollowProduction(t *testing.T) {
	for _, c := range []struct{ pattern, to, host, want string }{
		{`^http://(?:www\.)?(.+)`, "http://www.${1}", "pr-42.shop.org", "Location: http://pr-42.www.shop.org/a?b\r"},
		{`^http://(?:www\.)?(.+)`, "http://www.${1}", "pr-42.www.shop.org", "the page"},
		{`^http://www\.(.+)`, "http://${1}", "pr-42.www.shop.org:81", "Location: http://pr-42.shop.org:81/a?b\r"},
		{`^http://shop\.org/(\w+).*`, "http://${1}.shop.org/", "pr-42.shop.org", "Location: http://a.pr-42.shop.org/\r"},
		{`^http://[^/]+(.*)`, "http://pr-42.shop.org${1}", "pr-42.www.shop.org", "Location: http://pr-42.shop.org/a?b\r"},
		{`^http://[^/]+(.*)`, "http://pr-42.shop.org${1}", "pr-42.shop.org", "the page"},
		{`^http://[^/]+(.*)`, "http://shop.org.uk${1}", "pr-42.shop.org", "Location: http://shop.org.uk/a?b\r"},
	} {
		h := newHarness(t)
		h.addRoute(normalizeHost(c.host), func(r *swarm.Route) {
			r.Steps = []swarm.RouteStep{{Redirect: &swarm.RedirectStep{Pattern: c.pattern, To: c.to, Hosts: &previewHosts}}}
		}, startUpstream(t, respondWith("the page")))
		h.apply()
		if got := h.sendRaw("GET /a?b HTTP/1.1\r\nHost: " + c.host + "\r\nConnection: close\r\n\r\n"); !strings.Contains(got, c.want) {
			t.Errorf("%+v: got\n%s", c, got)
		}
	}
}
