package router

import (
	"net/netip"
	"testing"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

func rule(match swarm.RouteMatch, values ...string) swarm.RouteRule {
	return swarm.RouteRule{Match: match, Values: values}
}

func namedRule(match swarm.RouteMatch, name string, values ...string) swarm.RouteRule {
	return swarm.RouteRule{Match: match, Name: name, Values: values}
}

func rules(match swarm.RouteMatch, parts ...swarm.RouteRule) swarm.RouteRule {
	return swarm.RouteRule{Match: match, Rules: parts}
}

func TestHighestPriorityMatchWins(t *testing.T) {
	s := NewServer()
	entry := func(name string, priority int, rule swarm.RouteRule) Entry {
		return Entry{Stack: "shop", Route: swarm.Route{Name: name, Priority: priority, Rule: rule, Plain: true}}
	}
	table := Table{Routes: []Entry{
		entry("api", 30, rules(swarm.MatchAll, rule(swarm.MatchHost, "a.org", "www.a.org"), rule(swarm.MatchPrefix, "/api"))),
		entry("a", 5, rule(swarm.MatchHost, "a.org")),
		entry("post", 40, rules(swarm.MatchAll, rule(swarm.MatchHost, "a.org"), rule(swarm.MatchMethod, "POST"), rules(swarm.MatchNot, rule(swarm.MatchPath, "/no")))),
		entry("wild", 3, rule(swarm.MatchHost, "*.b.org")),
		entry("pattern", 2, rule(swarm.MatchHostRE, `^.+\.b\.org$`)),
		entry("loose", 1, rules(swarm.MatchAll, rule(swarm.MatchHostRE, `b`), rule(swarm.MatchPathRE, `^/\d+$`))),
		entry("beta", 50, rules(swarm.MatchAny, namedRule(swarm.MatchHeader, "x-beta", "1"), namedRule(swarm.MatchQuery, "beta", ""), namedRule(swarm.MatchHeadRE, "Cookie", `beta=\w`), namedRule(swarm.MatchQueryRE, "v", `^2`))),
		entry("inside", 60, rules(swarm.MatchAll, rule(swarm.MatchClient, "10.0.0.0/8", "::1"), rule(swarm.MatchPath, "/inside"))),
		entry("nothing", 99, swarm.RouteRule{}),
		entry("same priority 2", 7, rule(swarm.MatchHost, "c.org")),
		entry("same priority 1", 7, rule(swarm.MatchHost, "c.org")),
		entry("broken", 90, rules(swarm.MatchAll, rule(swarm.MatchHost, "d.org"), rule(swarm.MatchPathRE, "("))),
		entry("open", 1, rule(swarm.MatchHost, "d.org")),
		entry("broken for all", 98, rule(swarm.MatchPathRE, "(")),
	}}
	s.applyTable(table.sorted())

	for _, c := range []struct{ method, host, target, want string }{
		{"GET", "a.org", "/", "a"},
		{"GET", "A.org:8080", "/", "a"},
		{"GET", "a.org.", "/", "a"},
		{"GET", "a.org", "/api/x", "api"},
		{"GET", "a.org", "/x/../api", "api"},
		{"GET", "a.org", "/%61pi", "api"},
		{"GET", "a.org", "//api", "api"},
		{"GET", "a.org", "/x%2f..%2fapi", "a"},
		{"GET", "www.a.org", "/api", "api"},
		{"GET", "www.a.org", "/", ""},
		{"POST", "a.org", "/api", "post"},
		{"POST", "a.org", "/no", "a"},
		{"GET", "x.b.org", "/", "wild"},
		{"GET", "x.y.b.org", "/", "pattern"},
		{"GET", "b.org", "/", ""},
		{"GET", "b.org", "/42", "loose"},
		{"GET", "nowhere.org", "/?beta", "beta"},
		{"GET", "nowhere.org", "/?v=21", "beta"},
		{"BETA", "nowhere.org", "/", "beta"},
		{"GET", "nowhere.org", "/inside", "inside"},
		{"GET", "http://a.org/api", "http://a.org/api", "api"},
		{"GET", "c.org", "/", "same priority 1"},
		{"GET", "d.org", "/", "broken"},
	} {
		x := &exchange{Head: http1.Head{Method: c.method, Host: c.host, Target: c.target}, client: netip.MustParseAddr("10.1.2.3")}
		if c.method == "BETA" {
			x.Fields.Add("X-Beta", "1")
		}
		if !x.normalize(nil) {
			t.Errorf("%s %s is malformed", c.host, c.target)
			continue
		}
		got := ""
		if r := s.current.Load().index.find(x); r != nil {
			got = r.Name
		}
		if got != c.want {
			t.Errorf("%s %s%s matched %q, want %q", c.method, c.host, c.target, got, c.want)
		}
	}
	if problems := s.current.Load().problems(); len(problems) != 2 {
		t.Errorf("problems = %q, want 2", problems)
	}
}

func TestParseTargetNormalizesPath(t *testing.T) {
	for target, want := range map[string][3]string{
		"/":                          {"", "/", ""},
		"/a/b?c=/../d":               {"", "/a/b", "?c=/../d"},
		"/a/./b/../c/":               {"", "/a/c/", ""},
		"/../../a":                   {"", "/a", ""},
		"/a/..":                      {"", "/", ""},
		"/a/b/..":                    {"", "/a/", ""},
		"//a///b":                    {"", "/a/b", ""},
		"/%7ea/%2E%2e/b%2fc%3f":      {"", "/b%2Fc%3F", ""},
		"/a%20b%C3%A9":               {"", "/a%20b%C3%A9", ""},
		"/.well-known/x":             {"", "/.well-known/x", ""},
		"*":                          {"", "*", ""},
		"http://a.org":               {"a.org", "/", ""},
		"http://a.org?b":             {"a.org", "/", "?b"},
		"https://a.org:1/b/../c?d#e": {"a.org:1", "/c", "?d#e"},
	} {
		host, path, query, ok := parseTarget(target)
		path, _ = normalizePath(path)
		if got := [3]string{host, path, query}; got != want || !ok {
			t.Errorf("parseTarget(%q) = %q, %t; want %q", target, got, ok, want)
		}
	}
	for _, target := range []string{"", "a", "a.org:443", "/%", "/%4", "/%zz", "http://", "http:///a", "http://me@a.org/", "?a"} {
		if x := (exchange{Head: http1.Head{Target: target}}); x.normalize(nil) {
			t.Errorf("parseTarget(%q) succeeded, want failure", target)
		}
	}
	if got := decodeForMatch("/a%20b%C3%A9%2F%25"); got != "/a bé%2F%25" {
		t.Errorf("decodeForMatch = %q", got)
	}
}

func TestHostSuffixIsExtractedFromPattern(t *testing.T) {
	for pattern, want := range map[string]string{
		`^.+\.example\.org$`: ".example.org", `^(a|b)\.example\.org$`: ".example.org", `(?i)^a\.Example\.ORG$`: ".example.org",
		`^a\.org$`: ".org", `example\.org`: "", `^(.+\.example\.org)$`: "", `(`: "", `^\w+$`: "", `^a\.org|b\.org$`: "",
	} {
		if got := hostSuffix(pattern); got != want {
			t.Errorf("hostSuffix(%q) = %q, want %q", pattern, got, want)
		}
	}
}

// TestCatchAllCannotShadowAnotherStacksHost checks that a host is served by the stacks that name
// it, even if another stack has a higher-priority catch-all route.
func TestCatchAllCannotShadowAnotherStacksHost(t *testing.T) {
	s := NewServer()
	entry := func(stack swarm.StackName, priority int, rule swarm.RouteRule, configure ...func(*swarm.Route)) Entry {
		e := Entry{Stack: stack, Route: swarm.Route{Name: "web", Priority: priority, Rule: rule, Plain: true, TLS: true}}
		for _, fn := range configure {
			fn(&e.Route)
		}
		return e
	}
	table := Table{Routes: []Entry{
		entry("shop", 10, rules(swarm.MatchAll, rule(swarm.MatchHost, "shop.org"), rule(swarm.MatchPrefix, "/shop"))),
		entry("blog", 20, rule(swarm.MatchPrefix, "/")),
		entry("wild", 30, rule(swarm.MatchHost, "*.org", "*.shop.org")),
		entry("granted", 40, rule(swarm.MatchPath, "/granted"), func(r *swarm.Route) { r.Shared = true }),
		entry("redirects", 50, rule(swarm.MatchPath, "/old"), func(r *swarm.Route) {
			r.Steps = []swarm.RouteStep{{Redirect: &swarm.RedirectStep{Scheme: "https"}}}
		}),
		entry("elsewhere", 60, rule(swarm.MatchPath, "/old"), func(r *swarm.Route) {
			r.Steps = []swarm.RouteStep{{Redirect: &swarm.RedirectStep{Scheme: "https", Pattern: ".*", To: "https://elsewhere.org"}}}
		}),
	}}
	s.applyTable(table.sorted())
	for url, want := range map[string]swarm.StackName{
		"http://shop.org/shop":     "shop",
		"http://shop.org/":         "",
		"http://shop.org/granted":  "granted",
		"http://shop.org/old":      "redirects",
		"https://shop.org/old":     "",
		"http://other.org/":        "wild",
		"http://a.shop.org/":       "wild",
		"http://other.org/old":     "redirects",
		"https://other.org/old":    "wild",
		"http://other.example/":    "blog",
		"http://other.example/old": "elsewhere",
	} {
		x := &exchange{Head: http1.Head{Method: "GET", Target: url}}
		x.secure = url[:5] == "https"
		if !x.normalize(nil) {
			t.Fatalf("%s is malformed", url)
		}
		var got swarm.StackName
		if r := s.current.Load().index.find(x); r != nil {
			got = r.Stack
		}
		if got != want {
			t.Errorf("%s matched stack %q, want %q", url, got, want)
		}
	}
}
