package router

import (
	"bufio"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/swarm"
)

// rawGet sends a GET request for target exactly as written, with the given header lines.
func (h *harness) rawGet(authority, target string, lines ...string) (*http.Response, string) {
	h.t.Helper()
	lines = append([]string{"GET " + target + " HTTP/1.1", "Host: " + authority, "Connection: close"}, lines...)
	resp, err := http.ReadResponse(bufio.NewReader(strings.NewReader(h.sendRaw(strings.Join(lines, "\r\n")+"\r\n\r\n"))), nil)
	if err != nil {
		h.t.Fatal(err)
	}
	body, _ := io.ReadAll(resp.Body)
	return resp, string(body)
}

// mirrorRequest responds with the request's target as the body and its headers prefixed with Got-.
func mirrorRequest(w http.ResponseWriter, req *http.Request) {
	for name, values := range req.Header {
		w.Header().Set("Got-"+name, strings.Join(values, "|"))
	}
	io.WriteString(w, req.RequestURI)
}

func usingSteps(steps ...swarm.RouteStep) func(*swarm.Route) {
	return func(r *swarm.Route) { r.Steps = steps }
}

var loopbackProxies = []netip.Prefix{netip.MustParsePrefix("127.0.0.0/8")}

func TestUpstreamReceivesTheOriginalSpellingOfThePath(t *testing.T) {
	const odd = "//a/%7e%41%2f/./b/../https://c;d?e=%zz"
	strip, upstream := swarm.PathStep{Strip: []string{"/api"}}, startUpstream(t, mirrorRequest)
	for _, c := range []struct {
		step         swarm.PathStep
		target, want string // want is empty for status 400
	}{
		{swarm.PathStep{}, odd, odd},
		{swarm.PathStep{}, "/../a?", "/../a?"},
		{strip, "/api" + odd, odd},
		{strip, "//%61pi" + odd, odd},
		{strip, "/api", "/"},
		{strip, "/x/../api/a", "/a"},
		{strip, "/api/../api/a", "/a"},
		{swarm.PathStep{Strip: []string{"/é/"}}, "/%c3%a9" + odd, odd},
		{swarm.PathStep{StripRE: []string{`/v\d`}}, "/v%31" + odd, odd},
		{swarm.PathStep{Add: "/site"}, odd, "/site" + odd},
		{swarm.PathStep{Add: "/site"}, "/%2e%2e/other", ""},
		{swarm.PathStep{Add: "/site"}, "/..%2Fother", ""},
		{swarm.PathStep{Pattern: "^/old(.*)", Replace: "/new$1"}, "/old" + odd, "/new" + odd},
		{swarm.PathStep{Pattern: "^/old(.*)", Replace: "/new$1"}, "/%6Fld/a", "/new/a"},
		{swarm.PathStep{Pattern: "^(.*)", Replace: "/site$1"}, "/../other", "/site/other"},
	} {
		h := newHarness(t)
		h.addRoute(host, usingSteps(swarm.RouteStep{Path: &c.step}), upstream)
		if resp, got := h.rawGet(host, c.target); got != c.want && (c.want != "" || resp.StatusCode != http.StatusBadRequest) {
			t.Errorf("%+v, %s: got %q, want %q", c.step, c.target, got, c.want)
		}
	}
}

func TestOnlyPathsThatCouldBypassARouteAreRejected(t *testing.T) {
	upstream := startUpstream(t, mirrorRequest)
	for _, c := range []struct {
		protected map[string]bool // by path prefix
		want      map[string]int
	}{
		{map[string]bool{"/": false, "/admin/": true, "/api/": false, "/é/": false}, map[string]int{
			"/admin/../public": 400, "/admin/%2e%2e/public": 400, "/%61dmin/../public": 400, "//admin/../public": 400,
			"/x/../admin//../public": 400, "/x/../admin/%2e%2e/public": 400, "/x/..;/admin/a": 400, "/internal/../api/a": 400,
			"//admin/a": 403, "/%61dmin/a": 403,
			"/a/../b": 200, "//api/a": 200, "/%61pi/a": 200, "/api/a/../b": 200, "/api/https://a/admin/%7E%2F": 200, "/%C3%A9/a/../b": 200,
		}},
		{map[string]bool{"/": true, "/public/": false}, map[string]int{"//public/a": 400, "/%70ublic/a": 400, "/public//%61": 200}},
		{map[string]bool{"/api/": false}, map[string]int{"/internal/../api/a": 400, "/api/..%2Finternal": 400, "//api/a": 200}},
	} {
		h := newHarness(t)
		for prefix, protected := range c.protected {
			h.addRoute(prefix, func(r *swarm.Route) {
				r.Rule, r.Priority = swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{prefix}}, len(prefix)
				if protected {
					r.Steps = []swarm.RouteStep{{Allow: []string{"192.0.2.1"}}}
				}
			}, upstream)
		}
		for target, want := range c.want {
			if resp, got := h.rawGet(host, target); resp.StatusCode != want || want == 200 && got != target {
				t.Errorf("%v, %s: got %d %q, want %d", c.protected, target, resp.StatusCode, got, want)
			}
		}
	}
}

func TestForwardAuthMustApproveBothFormsOfThePath(t *testing.T) {
	auth := startUpstream(t, func(w http.ResponseWriter, req *http.Request) {
		if uri := req.Header.Get("X-Forwarded-Uri"); !strings.HasPrefix(uri, "/public/") {
			w.WriteHeader(http.StatusUnauthorized)
			io.WriteString(w, "denied "+uri)
		}
	})
	h := newHarness(t)
	h.allowLocalAuth, h.table.Settings = true, &Settings{Trusted: loopbackProxies}
	h.addRoute(host, usingSteps(swarm.RouteStep{Ask: &swarm.ForwardAuth{URL: "http://" + auth}}), startUpstream(t, mirrorRequest))
	for target, want := range map[string]string{
		"/public//%7E": "/public//%7E", "/public/../admin": "denied /admin", "/admin/../public/": "denied /admin/../public/",
	} {
		if _, got := h.rawGet(host, target, "X-Forwarded-Uri: /public/"); got != want {
			t.Errorf("%s: got %q, want %q", target, got, want)
		}
	}
}

func TestForwardingHeadersOfTrustedProxiesAreKept(t *testing.T) {
	h := newHarness(t)
	h.addRoute(host, usingSteps(swarm.RouteStep{Path: &swarm.PathStep{Strip: []string{"/api"}}}), startUpstream(t, mirrorRequest))
	for _, c := range []struct{ path, name, value, untrusted, trusted string }{
		{"/", "X-Forwarded-Prefix", "/shop", "", "/shop"},
		{"/api/a", "X-Forwarded-Prefix", "/shop", "/api", "/shop/api"},
		{"/", "X-Forwarded-Client-Cert", "Hash=1", "", "Hash=1"},
		{"/", "X-Forwarded-Host", "a.org, b.org:81", host, "a.org, b.org:81"},
		{"/", "X_Forwarded_User", "ana", "", ""},
	} {
		for i, want := range []string{c.untrusted, c.trusted} {
			h.table.Settings = &Settings{Trusted: loopbackProxies[:i]}
			h.apply()
			if resp, _ := h.rawGet(host, c.path, c.name+": "+c.value); resp.Header.Get("Got-"+c.name) != want {
				t.Errorf("%s: got %v, want %q", c.name, resp.Header, want)
			}
		}
	}
}

func TestEveryFormOfTheSchemeAvoidsARedirectLoop(t *testing.T) {
	h := newHarness(t)
	h.table.Settings = &Settings{Trusted: loopbackProxies}
	h.addRoute(host, usingSteps(swarm.RouteStep{Redirect: &swarm.RedirectStep{Scheme: "https"}}), startUpstream(t, mirrorRequest))
	for lines, want := range map[string]int{
		"X-Forwarded-Proto: https, https":                      200,
		"X-Forwarded-Proto: HTTPS,http":                        200,
		"X-Forwarded-Proto: WSS, ws":                           200,
		"X-Forwarded-Proto: https\r\nX-Forwarded-Proto: http":  200,
		"Forwarded: Proto=\"HTTPS\", for=127.0.0.9;proto=http": 200,
		"Forwarded: proto=https\r\nX-Forwarded-For: 192.0.2.1": 200,
		"X-Forwarded-Ssl: on":                                  200,
		"X-Forwarded-Proto: http, https":                       302,
		"X-Forwarded-Ssl: on\r\nX-Forwarded-Proto: http":       302,
	} {
		if resp, _ := h.rawGet(host, "/", lines); resp.StatusCode != want || want == 200 && resp.Header.Get("Got-X-Forwarded-Proto") != "https" {
			t.Errorf("%q: got %d %v, want %d", lines, resp.StatusCode, resp.Header, want)
		}
	}
}

func TestRedirectsKeepThePathAndTheHTTPSPort(t *testing.T) {
	https := swarm.RedirectStep{Scheme: "https"}
	to := func(origin string) swarm.RedirectStep {
		return swarm.RedirectStep{Pattern: `^https?://[^/]+(.*)$`, To: origin + "${1}"}
	}
	const target = "//a/%7e?b"
	for _, c := range []struct {
		step               swarm.RedirectStep
		scheme, port, want string
	}{
		{https, "http", ":8080", "https://" + host + ":8443" + target},
		{https, "http", "", "https://" + host + target}, // port 80 is translated, so 443 is too
		{https, "http", ":81", "https://" + host + target},
		{swarm.RedirectStep{Scheme: "https", Port: "443"}, "http", ":8080", "https://" + host + target},
		{to("https://" + host), "http", ":8080", "https://" + host + ":8443" + target},
		{to("https://" + host), "https", ":8443", ""},
		{to("https://other.test"), "http", ":8080", "https://other.test" + target},
		{to(""), "http", "", "/a/~?b"}, // not a redirect to the host a
	} {
		h := newHarness(t)
		h.table.Settings = &Settings{Trusted: loopbackProxies, Listening: []swarm.HostPort{
			{Port: swarm.Port{Published: 8080}}, {Port: swarm.Port{Published: 8443}, Secure: true},
		}}
		h.addRoute(host, usingSteps(swarm.RouteStep{Redirect: &c.step}), startUpstream(t, mirrorRequest))
		if resp, _ := h.rawGet(host+c.port, target, "X-Forwarded-Proto: "+c.scheme); resp.Header.Get("Location") != c.want {
			t.Errorf("%+v: got %q", c, resp.Header.Get("Location"))
		}
	}
}
