package traefik

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"
	"testing"

	"github.com/gitswarm/gitswarm/gitsync/compose/routes"
	"github.com/gitswarm/gitswarm/swarm"
)

// TestRoutesMatchTraefik sends the same requests to gitswarm and Traefik, and reports where they
// differ. The requests cover the hosts and paths in each stack's rules, plus near misses.
func TestRoutesMatchTraefik(t *testing.T) {
	dirs := []string{filepath.Join("..", "..", "gitsync", "compose", "routes", "testdata")}
	if more := os.Getenv("STACKS"); more != "" {
		dirs = append(dirs, more)
	}
	files, served, sent, routed, compared := 0, 0, 0, 0, 0
	proxy := newRouterUnderTest(t)
	differences := map[string][]string{}
	for _, dir := range dirs {
		err := filepath.WalkDir(dir, func(name string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			data, err := os.ReadFile(name)
			if err != nil {
				return err
			}
			expand := withVariables
			if _, archive, found := strings.Cut(string(data), "-- compose.yaml --\n"); found {
				archive, _, _ = strings.Cut(archive, "-- want --")
				data, expand = []byte(archive), func(text string) string { return text }
			}
			services, err := readStack(data, expand)
			if err != nil || len(services) == 0 {
				t.Logf("%s is not a Compose file: %v", name, err)
				return nil
			}
			files++
			c := comparison{t: t, stack: "shop", proxy: proxy, differences: differences, name: strings.TrimPrefix(name, dir)}
			c.run(services)
			sent, routed, compared = sent+c.sent, routed+c.routed, compared+c.compared
			if c.routed > 0 {
				served++
			}
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	t.Logf("%d files, %d with open routes; %d requests, %d routed to a service; %d responses compared", files, served, sent, routed, compared)
	for _, reason := range slices.Sorted(maps.Keys(differences)) {
		examples := differences[reason]
		t.Logf("%4d %s, for example:\n     %s", len(examples), reason, strings.Join(examples[:min(3, len(examples))], "\n     "))
		if strings.HasPrefix(reason, "DIFFERS") {
			t.Errorf("%d requests: %s", len(examples), reason)
		}
	}
}

type comparison struct {
	t            *testing.T
	proxy        *routerUnderTest
	stack, name  string
	sent, routed int
	compared     int
	differences  map[string][]string
}

// gitswarmRoute is a route and its target service.
type gitswarmRoute struct {
	swarm.Route
	service string
}

// url returns the route's upstream URL in Traefik's format.
func (o gitswarmRoute) url() string {
	return fmt.Sprintf("%s://%s:%d", cmp.Or(o.Scheme, swarm.SchemeHTTP), o.service, cmp.Or(o.Port, 80))
}

func (c *comparison) run(services []routes.Given) {
	given, findings := routes.Read(c.stack, services)
	var all []gitswarmRoute
	for _, service := range slices.Sorted(maps.Keys(given)) {
		for _, route := range given[service] {
			all = append(all, gitswarmRoute{route, service})
		}
	}
	c.proxy.serve(c.t, all)
	traefikRouters := load(c.t, c.stack, services)
	for _, request := range requests(all) {
		for _, secure := range []bool{false, true} {
			c.sent++
			c.compare(request, secure, bestRoute(all, request, secure), matchingRouters(traefikRouters, request, secure), findings)
		}
	}
}

func (c *comparison) compare(request *http.Request, secure bool, ourRoute *gitswarmRoute, theirRouters []traefikRouter, findings []swarm.Finding) {
	note := func(reason string) {
		c.differences[reason] = append(c.differences[reason], fmt.Sprintf("%s: https %t %s %s%s", c.name, secure, request.Method, request.Host, request.URL))
	}
	hasFinding := func(text string) bool {
		return slices.ContainsFunc(findings, func(f swarm.Finding) bool { return strings.Contains(f.Text, text) })
	}
	switch {
	case ourRoute == nil && len(theirRouters) == 0:
	case ourRoute == nil:
		note("DIFFERS: Traefik matches " + theirRouters[0].name + ", gitswarm does not")
	case ourRoute.Closed != "" && len(theirRouters) == 0:
		note("both reject")
	case ourRoute.Closed != "":
		note("gitswarm rejects, Traefik responds: " + reason(ourRoute.Closed))
	case len(theirRouters) == 0 && hasFinding("it is treated as a redirect to HTTPS"):
		note("a middleware from another stack redirects to HTTPS")
	case len(theirRouters) == 0:
		note("DIFFERS: gitswarm matches " + ourRoute.Name + ", Traefik does not")
	default:
		c.routed++
		same := slices.IndexFunc(theirRouters, func(o traefikRouter) bool {
			return slices.Contains(o.services, ourRoute.url()) || len(o.services) == 0 && ourRoute.Scheme == swarm.SchemeNone
		})
		if same < 0 {
			note(fmt.Sprintf("DIFFERS: gitswarm routes to %s, Traefik to %s", ourRoute.url(), theirRouters[0].services))
		} else if want := theirRouters[same].guards; !slices.Equal(guardsOf(ourRoute.Route), want) {
			note(fmt.Sprintf("DIFFERS: gitswarm applies access controls %s, Traefik %s", guardsOf(ourRoute.Route), want))
		} else if canCompare(ourRoute.Route) {
			c.compareResponses(request, secure, theirRouters[same], note)
		}
	}
}

// compareResponses sends request to both proxies and records any differences.
func (c *comparison) compareResponses(request *http.Request, secure bool, theirRouter traefikRouter, note func(string)) {
	want, err := theirRouter.roundTrip(request, secure)
	if err != nil {
		note("DIFFERS: Traefik cannot build the router: " + err.Error())
		return
	}
	c.compared++
	got := c.proxy.roundTrip(c.t, request, secure)
	if secure && got.Location == "" && strings.HasPrefix(want.Location, "https://") && strings.Contains(request.Host, ":") {
		note("Traefik redirects between HTTPS ports")
		return
	}
	if secure && got.Location != want.Location && strings.Replace(got.Location, ":8443", "", 1) == want.Location {
		note("Traefik drops the HTTPS port in a redirect")
		got.Location = want.Location
	}
	for _, text := range diffExchanges(got, want) {
		note("DIFFERS: response has " + text)
	}
}

// reason strips the names from the message of a closed route, so that similar messages are grouped.
func reason(closed string) string {
	first, _, _ := strings.Cut(closed, "; ")
	_, text, _ := strings.Cut(first, " ")
	return regexp.MustCompile(`"[^"]*"|names \S+`).ReplaceAllString(text, "…")
}

func guardsOf(route swarm.Route) (guards []string) {
	for _, step := range route.Steps {
		switch {
		case step.Auth != nil:
			guards = append(guards, "BasicAuth")
		case step.Ask != nil:
			guards = append(guards, "ForwardAuth")
		case step.Allow != nil:
			guards = append(guards, "IPAllowList")
		case step.Rate != nil:
			guards = append(guards, "RateLimit")
		}
	}
	return guards
}

// requests generates requests for every value that the rules match, plus near misses.
func requests(all []gitswarmRoute) (requests []*http.Request) {
	seen := map[swarm.RouteMatch]map[string]bool{}
	for _, route := range all {
		collect(route.Rule, seen)
	}
	hosts := map[string]bool{"nobody.example.net": true}
	for _, host := range slices.Sorted(maps.Keys(seen[swarm.MatchHost])) {
		if len(hosts) == 1 { // add alternative spellings for the first host only
			variant := strings.ToUpper(strings.Replace(host, "*", "any", 1))
			hosts[variant], hosts[variant+":8443"], hosts[variant+"."] = true, true, true
		}
		host = strings.Replace(host, "*", "any", 1)
		_, parent, _ := strings.Cut(host, ".")
		hosts[host], hosts["sub."+host], hosts["abc."+parent] = true, true, true
	}
	paths := map[string]bool{"/": true, "/some/page.php": true}
	for _, match := range []swarm.RouteMatch{swarm.MatchPath, swarm.MatchPrefix} {
		for path := range seen[match] {
			paths[path], paths[path+"s"], paths[strings.TrimSuffix(path, "/")+"/12"] = true, true, true
		}
	}
	for pattern := range seen[swarm.MatchHostRE] {
		host := strings.ToLower(sample(pattern))
		hosts[host], hosts[host+"s"] = true, true
	}
	for pattern := range seen[swarm.MatchPathRE] {
		path := "/" + strings.TrimPrefix(sample(pattern), "/")
		paths[path], paths[path+"/x"] = true, true
	}
	queries, headers, methods := []string{""}, []string{""}, []string{http.MethodGet}
	for _, query := range pairsOf(seen, swarm.MatchQuery, swarm.MatchQueryRE) {
		queries = append(queries, "?"+query)
	}
	headers = append(headers, pairsOf(seen, swarm.MatchHeader, swarm.MatchHeadRE)...)
	for _, route := range all {
		for _, step := range route.Steps {
			if step.Headers != nil && step.Headers.Origins != nil && len(step.Headers.Origins.Origins) > 0 {
				headers = append(headers, "Origin="+step.Headers.Origins.Origins[0])
			}
		}
	}
	for method := range seen[swarm.MatchMethod] {
		methods = append(methods, method)
	}
	slices.Sort(methods)
	for _, host := range slices.Sorted(maps.Keys(hosts)) {
		for _, path := range slices.Sorted(maps.Keys(paths)) {
			for _, query := range queries {
				for _, header := range headers {
					for _, method := range slices.Compact(methods) {
						request := httptest.NewRequest(method, (&url.URL{Path: path}).EscapedPath()+query, nil)
						request.Host, request.RemoteAddr = host, "192.0.2.7:4000"
						if name, value, found := strings.Cut(header, "="); found {
							request.Header.Set(name, value)
						}
						requests = append(requests, request)
					}
				}
			}
		}
	}
	return requests
}

// pairsOf returns NAME=VALUE pairs that satisfy the literal and regexp matchers in seen.
func pairsOf(seen map[swarm.RouteMatch]map[string]bool, text, pattern swarm.RouteMatch) []string {
	pairs := slices.Collect(maps.Keys(seen[text]))
	for pair := range seen[pattern] {
		name, value, _ := strings.Cut(pair, "=")
		pairs = append(pairs, name+"="+sample(value))
	}
	slices.Sort(pairs)
	return pairs
}

// sample returns a string that matches pattern.
func sample(pattern string) string {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil {
		return ""
	}
	return sampleOf(parsed.Simplify())
}

func sampleOf(re *syntax.Regexp) string {
	switch re.Op {
	case syntax.OpLiteral:
		return string(re.Rune)
	case syntax.OpCharClass:
		for _, preferred := range "a0-" {
			for i := 0; i < len(re.Rune); i += 2 {
				if re.Rune[i] <= preferred && preferred <= re.Rune[i+1] {
					return string(preferred)
				}
			}
		}
		return string(re.Rune[:1])
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return "x"
	case syntax.OpCapture, syntax.OpPlus, syntax.OpAlternate:
		return sampleOf(re.Sub[0])
	case syntax.OpConcat:
		var joined string
		for _, part := range re.Sub {
			joined += sampleOf(part)
		}
		return joined
	}
	return ""
}

func collect(rule swarm.RouteRule, seen map[swarm.RouteMatch]map[string]bool) {
	if seen[rule.Match] == nil {
		seen[rule.Match] = map[string]bool{}
	}
	for _, value := range rule.Values {
		if rule.Name != "" {
			value = rule.Name + "=" + value
		}
		seen[rule.Match][value] = true
	}
	for _, part := range rule.Rules {
		collect(part, seen)
	}
}

// bestRoute returns the highest-priority route that matches request, following the semantics
// documented on swarm.Route.
func bestRoute(all []gitswarmRoute, request *http.Request, secure bool) (first *gitswarmRoute) {
	for i, route := range all {
		if (secure && route.TLS || !secure && route.Plain) && matches(route.Rule, request) && (first == nil || route.Priority > first.Priority) {
			first = &all[i]
		}
	}
	return first
}

func matches(rule swarm.RouteRule, r *http.Request) bool {
	part := func(part swarm.RouteRule) bool { return matches(part, r) }
	one := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool { return slices.Contains(rule.Values, text) })
	}
	pattern := func(texts ...string) bool {
		return slices.ContainsFunc(texts, func(text string) bool {
			return slices.ContainsFunc(rule.Values, func(p string) bool { return regexp.MustCompile(p).MatchString(text) })
		})
	}
	host, _, _ := strings.Cut(strings.ToLower(r.Host), ":")
	host = strings.TrimSuffix(host, ".")
	switch rule.Match {
	case swarm.MatchAll:
		return !slices.ContainsFunc(rule.Rules, func(p swarm.RouteRule) bool { return !part(p) })
	case swarm.MatchAny:
		return slices.ContainsFunc(rule.Rules, part)
	case swarm.MatchNot:
		return !part(rule.Rules[0])
	case swarm.MatchHost:
		_, parent, _ := strings.Cut(host, ".")
		return one(host, "*."+parent)
	case swarm.MatchHostRE:
		return pattern(host)
	case swarm.MatchPath:
		return one(r.URL.Path)
	case swarm.MatchPrefix:
		return slices.ContainsFunc(rule.Values, func(p string) bool { return strings.HasPrefix(r.URL.Path, p) })
	case swarm.MatchPathRE:
		return pattern(r.URL.Path)
	case swarm.MatchMethod:
		return one(r.Method)
	case swarm.MatchHeader:
		return one(r.Header.Values(rule.Name)...)
	case swarm.MatchHeadRE:
		return pattern(r.Header.Values(rule.Name)...)
	case swarm.MatchQuery:
		return one(r.URL.Query()[rule.Name]...)
	case swarm.MatchQueryRE:
		return pattern(r.URL.Query()[rule.Name]...)
	case swarm.MatchClient:
		address, _, _ := net.SplitHostPort(r.RemoteAddr)
		return slices.ContainsFunc(rule.Values, func(text string) bool {
			prefix, err := netip.ParsePrefix(text)
			return text == address || err == nil && prefix.Contains(netip.MustParseAddr(address))
		})
	}
	return false
}
