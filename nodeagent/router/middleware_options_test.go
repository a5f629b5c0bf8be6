package router

import (
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

func TestInvalidMiddlewareOptionClosesRoute(t *testing.T) {
	for name, step := range map[string]swarm.RouteStep{
		"auth pattern":   {Ask: &swarm.ForwardAuth{URL: "http://auth", Pattern: "("}},
		"auth URL":       {Ask: &swarm.ForwardAuth{URL: "://"}},
		"auth port":      {Ask: &swarm.ForwardAuth{URL: "http://auth:70000"}},
		"origin pattern": {Headers: &swarm.HeadersStep{Origins: &swarm.CrossOrigins{Patterns: []string{"("}}}},
		"path pattern":   {Path: &swarm.PathStep{Pattern: "("}},
		"strip pattern":  {Path: &swarm.PathStep{StripRE: []string{"("}}},
		"redirect":       {Redirect: &swarm.RedirectStep{Pattern: "("}},
		"allow list":     {Allow: []string{"invalid"}},
	} {
		h := newHarness(t)
		h.addRoute(host, nil, startUpstream(t, respondWith("protected")))
		h.table.Routes[0].Route.Steps, h.table.Routes[0].Asked = []swarm.RouteStep{step}, map[string]swarm.ServiceID{"auth": "auth"}
		h.apply()
		if problems := h.current.Load().problems(); len(problems) != 1 {
			t.Errorf("%s: problems = %q, want one", name, problems)
		} else if got := h.getAndRelease(); !strings.HasPrefix(got, "HTTP/1.1 503") {
			t.Errorf("%s: got %q, want 503", name, got)
		}
	}
}

func TestCORSHeadersFollowPolicy(t *testing.T) {
	open := swarm.CrossOrigins{Origins: []string{"*"}, Exposed: []string{"A", "B"}, Headers: []string{"C", "D"}}
	strict := swarm.CrossOrigins{Origins: []string{"https://a.org"}, Credentials: true, Vary: true}
	for _, tt := range []struct {
		policy         swarm.CrossOrigins
		method, origin string
		want           string // Allow-Origin, Allow-Credentials, Expose-Headers, Allow-Headers, Allow-Methods, Vary
	}{
		{open, "GET", "https://a.org", "[*][][A,B][][][]"},
		{open, "GET", "", "[][][][][][]"},
		{open, "OPTIONS", "https://a.org", "[*][][A,B][C,D][][]"},
		{strict, "OPTIONS", "https://a.org", "[https://a.org][true][][][][Origin]"},
		{strict, "GET", "https://b.org", "[][][][][][Origin]"},
	} {
		step := swarm.RouteStep{Headers: &swarm.HeadersStep{Origins: &tt.policy}}
		resp, _ := sendThrough(t, tt.method, "http://"+host, map[string]string{"Origin": tt.origin, "Access-Control-Request-Method": "PUT"}, step, step)
		got := ""
		for _, name := range []string{"Allow-Origin", "Allow-Credentials", "Expose-Headers", "Allow-Headers", "Allow-Methods"} {
			got += fmt.Sprint(resp.Header["Access-Control-"+name])
		}
		if got += fmt.Sprint(resp.Header["Vary"]); got != tt.want {
			t.Errorf("%+v: got %s", tt, got)
		}
	}
}

func TestHeadersMiddlewareReplacesHost(t *testing.T) {
	h := newHarness(t)
	step := swarm.RouteStep{Headers: &swarm.HeadersStep{Request: map[string]string{"host": "inner\r\n.example.org"}}}
	h.addRoute(host, func(r *swarm.Route) { r.Steps = []swarm.RouteStep{step} }, startUpstream(t, func(w http.ResponseWriter, req *http.Request) { fmt.Fprint(w, req.Host) }))
	if status, text := h.get(h.client(false), "http://"+host); text != "inner.example.org" {
		t.Errorf("got %d %q, want the configured host without control characters", status, text)
	}
}

func TestStickyCookieHasConfiguredAttributes(t *testing.T) {
	for want, cookie := range map[string]swarm.StickyCookie{
		"; Path=/":                              {},
		"; Path=/; Max-Age=60; SameSite=Strict": {MaxAge: time.Minute, SameSite: "Strict"},
		"; Path=/; Secure; SameSite=None":       {Secure: true, SameSite: "none"},
		"; Path=/; HttpOnly; SameSite=Lax":      {HTTPOnly: true, SameSite: "lax"},
	} {
		h := newHarness(t)
		cookie.Name = "id"
		h.addRoute(host, func(r *swarm.Route) { r.Sticky = &cookie }, startUpstream(t, respondWith("")))
		if got := h.getAndRelease(); !strings.Contains(got, "\r\nSet-Cookie: id="+h.onlyReplica().stickyID+want+"\r\n") {
			t.Errorf("got %q, want a cookie with %q", got, want)
		}
	}
}

func TestRateLimitRefillsAndForgetsOnlyFullBuckets(t *testing.T) {
	mw, _ := newRateLimiter(&swarm.RateStep{Average: 2, Period: 4 * time.Minute, Burst: 2})
	limiter, start := mw.(*rateLimiter), time.Now()
	a, b := netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")
	for _, step := range []struct {
		client   netip.Addr
		at, wait time.Duration // seconds
		tracked  int
	}{{a, 0, 0, 1}, {a, 0, 0, 1}, {a, 0, 120, 1}, {b, 0, 0, 2}, {a, 90, 30, 2}, {a, 121, 0, 2}, {a, 151, 89, 1}} {
		if wait := limiter.take(step.client, start.Add(step.at*time.Second)); wait != step.wait*time.Second || len(limiter.clients) != step.tracked {
			t.Errorf("%s after %ds: wait %s with %d clients, want %ds with %d", step.client, step.at, wait, len(limiter.clients), step.wait, step.tracked)
		}
	}
	unlimited, _ := newRateLimiter(&swarm.RateStep{})
	for range 2 {
		if resp := unlimited.onRequest(&exchange{client: a, start: start}); resp != nil {
			t.Errorf("got %d without an average rate, want no limit", resp.Status)
		}
	}
}

func TestCompressionRespectsResponseAndQuality(t *testing.T) {
	for _, tt := range []struct {
		accept, name, value string
		status              int
		length              int64
		want                bool
	}{
		{"gzip; q=0.001", "", "", 200, minCompressSize, true},
		{"gzip; q=0.0", "", "", 200, minCompressSize, false},
		{"br", "", "", 200, minCompressSize, false},
		{"gzip", "", "", 200, minCompressSize - 1, false},
		{"gzip", "", "", 206, minCompressSize, false},
		{"gzip", "", "", 101, http1.UnknownLength, false},
		{"gzip", "Content-Encoding", "br", 200, minCompressSize, false},
		{"gzip", "Cache-Control", "public, no-transform", 200, minCompressSize, false},
		{"gzip", "Content-Type", "application/atom+xml", 200, minCompressSize, true},
		{"gzip", "Content-Type", "Application/JSON ; charset=utf-8", 200, minCompressSize, true},
	} {
		x := &exchange{Head: http1.Head{Fields: http1.Fields{{Name: "Accept-Encoding", Value: tt.accept}}}}
		resp := textResponse(tt.status, "")
		resp.Length = tt.length
		resp.Fields.Add("Accept-Ranges", "bytes")
		resp.Fields.Set(tt.name, tt.value)
		compress{}.onResponse(x, resp)
		if got := resp.Fields.Get("Content-Encoding") == "gzip"; got != tt.want || resp.Fields.Has("Accept-Ranges") == got || got && resp.Length >= 0 {
			t.Errorf("%+v: got %+v", tt, resp.Head)
		}
	}
}

func TestCompressedStreamIsFlushedAndNotEndedOnError(t *testing.T) {
	zr, err := gzip.NewReader(&gzipReader{src: io.MultiReader(strings.NewReader("event"), iotest.ErrReader(errUpstreamTimeout))})
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(zr); string(got) != "event" || !errors.Is(err, errUpstreamTimeout) {
		t.Errorf("got %q, %v; want the data and then the upstream's error", got, err)
	}
}

func TestResponseMiddlewareSkipsItsOwnAndEarlierRejections(t *testing.T) {
	tag := func(name string) swarm.RouteStep {
		return swarm.RouteStep{Headers: &swarm.HeadersStep{Response: map[string]string{name: "1"}}}
	}
	auth := swarm.RouteStep{Auth: &swarm.AuthStep{Users: []string{sha1User}}}
	resp, _ := sendThrough(t, "GET", "http://"+host, map[string]string{"Authorization": "Basic ZXZlOnNlY3JldA==!"}, tag("Outer"), auth, tag("Inner"))
	if got := fmt.Sprint(resp.StatusCode, resp.Header["Outer"], resp.Header["Inner"], resp.Header["Www-Authenticate"]); got != `401 [1] [] [Basic realm="gitswarm"]` {
		t.Errorf("got %s, want 401 with only the outer header and the default realm", got)
	}
}

func TestConfiguredPathsAreEscaped(t *testing.T) {
	step := swarm.RouteStep{Path: &swarm.PathStep{Replace: "/a?b", Add: "/c#d/"}}
	if _, got := sendThrough(t, "GET", "http://"+host+"/x", nil, step); !strings.HasPrefix(got, "GET /c%23d/a%3Fb ") {
		t.Errorf("upstream received %q, want the path /c%%23d/a%%3Fb", got)
	}
}

func TestHeaderRuleNeedsNameAndValueOfOneField(t *testing.T) {
	matches, err := compileRule(namedRule(swarm.MatchHeader, "X-Env", "test"))
	if err != nil {
		t.Fatal(err)
	}
	for field, want := range map[http1.Field]bool{{Name: "x-env", Value: "test"}: true, {Name: "X-Env", Value: "prod"}: false, {Name: "X-Other", Value: "test"}: false} {
		if got := matches(&exchange{Head: http1.Head{Fields: http1.Fields{field}}}); got != want {
			t.Errorf("%v: matches = %v, want %v", field, got, want)
		}
	}
}
