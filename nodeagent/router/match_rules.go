package router

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"net/url"
	"regexp"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// routeIndex matches requests to routes. Routes are indexed by host, so lookup time does not depend
// on the number of routes for other hosts.
type routeIndex struct {
	hosts    map[string][]candidate // by exact host name
	suffixes map[string][]candidate // by host suffix, such as ".example.org"
	anyHost  []candidate            // routes that can match any host
}

type candidate struct {
	*route
	rank int // the matching route with the lowest rank wins
}

// newRouteIndex builds an index. routes must be sorted by stack and name, which break ties in
// priority.
func newRouteIndex(routes []*route) *routeIndex {
	idx := &routeIndex{hosts: map[string][]candidate{}, suffixes: map[string][]candidate{}}
	ordered := slices.Clone(routes)
	slices.SortStableFunc(ordered, func(a, b *route) int { return cmp.Compare(b.Priority, a.Priority) })
	for rank, r := range ordered {
		c := candidate{r, rank}
		if !r.hosts.restricted {
			idx.anyHost = append(idx.anyHost, c)
		}
		for _, name := range r.hosts.names {
			if name[0] == '.' {
				idx.suffixes[name] = append(idx.suffixes[name], c)
			} else {
				idx.hosts[name] = append(idx.hosts[name], c)
			}
		}
	}
	return idx
}

// find returns the highest-priority route that matches the request, or nil. A host belongs to the
// stacks whose routes match it most specifically, by name or by suffix. A less specific route from
// another stack is skipped unless mayServe allows it.
func (idx *routeIndex) find(x *exchange) *route {
	lists := idx.appendCandidates(make([][]candidate, 0, 8), x.hostName)
	closest := 0
	for i := len(lists) - 1; i > 0; i-- {
		if len(lists[i]) > 0 {
			closest = i
		}
	}
	specific := lists[closest]
	for {
		first := -1
		for i, list := range lists {
			if len(list) > 0 && (first < 0 || list[0].rank < lists[first][0].rank) {
				first = i
			}
		}
		if first < 0 {
			return nil
		}
		r := lists[first][0].route
		if (first == closest || r.mayServe(specific, x)) && r.matches(x) {
			return r
		}
		lists[first] = lists[first][1:]
	}
}

// appendCandidates appends the routes that can match host: those for any host, those for its name,
// and those for each of its suffixes, longest first.
func (idx *routeIndex) appendCandidates(lists [][]candidate, host string) [][]candidate {
	lists = append(lists, idx.anyHost, idx.hosts[host])
	for i := 0; i < len(host) && len(idx.suffixes) > 0; i++ {
		if host[i] == '.' {
			lists = append(lists, idx.suffixes[host[i:]])
		}
	}
	return lists
}

// dependsOnPath reports whether the path can affect which route serves a request for host.
func (idx *routeIndex) dependsOnPath(host string) bool {
	for _, list := range idx.appendCandidates(make([][]candidate, 0, 8), host) {
		if slices.ContainsFunc(list, func(c candidate) bool { return usesPath(c.Rule) }) {
			return true
		}
	}
	return false
}

func usesPath(r swarm.RouteRule) bool {
	return r.Match == swarm.MatchPath || r.Match == swarm.MatchPrefix || r.Match == swarm.MatchPathRE ||
		slices.ContainsFunc(r.Rules, usesPath)
}

// servesHost reports whether a route names host or one of its suffixes.
func (idx *routeIndex) servesHost(host string) bool {
	return slices.ContainsFunc(idx.appendCandidates(nil, host)[1:], func(list []candidate) bool { return len(list) > 0 })
}

// mayServe reports whether r may serve a host even though the given routes match that host more
// specifically. This is allowed in three cases:
//
//   - r was granted shared access to the domains of other stacks.
//   - r only redirects HTTP to HTTPS on the same host.
//   - One of the more specific routes belongs to r's stack.
func (r *route) mayServe(specific []candidate, x *exchange) bool {
	return r.Shared || !x.secure && r.redirectsToHTTPS() ||
		slices.ContainsFunc(specific, func(c candidate) bool { return c.Stack == r.Stack })
}

func (r *route) redirectsToHTTPS() bool {
	if len(r.Route.Steps) == 0 {
		return false
	}
	redirect := r.Route.Steps[0].Redirect
	return redirect != nil && redirect.Scheme == "https" && redirect.Pattern == ""
}

// hostSet is the set of hosts that a rule can match. A name that starts with a dot is a suffix.
type hostSet struct {
	names      []string
	restricted bool // if false, the rule can match any host
}

func ruleHosts(r swarm.RouteRule) hostSet {
	switch r.Match {
	case swarm.MatchHost:
		hosts := hostSet{restricted: true}
		for _, name := range r.Values {
			if name = strings.TrimPrefix(normalizeHost(name), "*"); name != "" {
				hosts.names = append(hosts.names, name)
			}
		}
		return hosts
	case swarm.MatchHostRE:
		hosts := hostSet{restricted: true}
		for _, pattern := range r.Values {
			suffix := hostSuffix(pattern)
			if suffix == "" {
				return hostSet{}
			}
			hosts.names = append(hosts.names, suffix)
		}
		return hosts
	case swarm.MatchAll:
		for _, part := range r.Rules {
			if hosts := ruleHosts(part); hosts.restricted {
				return hosts
			}
		}
	case swarm.MatchAny:
		hosts := hostSet{restricted: true}
		for _, part := range r.Rules {
			names := ruleHosts(part)
			hosts.names, hosts.restricted = append(hosts.names, names.names...), hosts.restricted && names.restricted
		}
		if slices.Sort(hosts.names); hosts.restricted {
			hosts.names = slices.Compact(hosts.names)
			return hosts
		}
	}
	return hostSet{}
}

// hostSuffix returns the domain suffix that all hosts matching a regular expression have in common.
// For `^.+\.example\.org$` it returns ".example.org". It returns "" if no suffix can be determined.
func hostSuffix(pattern string) string {
	parsed, err := syntax.Parse(pattern, syntax.Perl)
	if err != nil || parsed.Op != syntax.OpConcat || len(parsed.Sub) < 2 {
		return ""
	}
	last, literal := parsed.Sub[len(parsed.Sub)-1], parsed.Sub[len(parsed.Sub)-2]
	if last.Op != syntax.OpEndText || literal.Op != syntax.OpLiteral {
		return ""
	}
	text := strings.ToLower(string(literal.Rune))
	dot := strings.IndexByte(text, '.')
	if dot < 0 {
		return ""
	}
	return text[dot:]
}

// A matcher reports whether a request matches a rule.
type matcher func(x *exchange) bool

func matchNone(*exchange) bool { return false }

// compileRule compiles a routing rule into a matcher.
func compileRule(r swarm.RouteRule) (matcher, error) {
	switch r.Match {
	case "":
		return matchNone, nil
	case swarm.MatchAll, swarm.MatchAny, swarm.MatchNot:
		return compileBoolean(r)
	case swarm.MatchHost, swarm.MatchPath, swarm.MatchPrefix, swarm.MatchMethod:
		return compileLiteral(r), nil
	case swarm.MatchHostRE, swarm.MatchPathRE, swarm.MatchHeadRE, swarm.MatchQueryRE:
		return compilePatterns(r)
	case swarm.MatchHeader:
		return func(x *exchange) bool {
			return x.hasHeader(r.Name, func(v string) bool { return slices.Contains(r.Values, v) })
		}, nil
	case swarm.MatchQuery:
		return func(x *exchange) bool {
			return x.hasQuery(r.Name, func(v string) bool { return slices.Contains(r.Values, v) })
		}, nil
	case swarm.MatchClient:
		allowed, err := parsePrefixes(r.Values)
		return func(x *exchange) bool { return allowed.admits(x.conn, x.client) }, err
	}
	return nil, fmt.Errorf("rule %q is not supported by this build", r.Match)
}

func compileBoolean(r swarm.RouteRule) (matcher, error) {
	var parts []matcher
	for _, rule := range r.Rules {
		part, err := compileRule(rule)
		if err != nil {
			return nil, err
		}
		parts = append(parts, part)
	}
	switch {
	case r.Match == swarm.MatchAll:
		return func(x *exchange) bool {
			for _, matches := range parts {
				if !matches(x) {
					return false
				}
			}
			return len(parts) > 0
		}, nil
	case r.Match == swarm.MatchAny:
		return func(x *exchange) bool {
			for _, matches := range parts {
				if matches(x) {
					return true
				}
			}
			return false
		}, nil
	case len(parts) != 1:
		return nil, errors.New("a negation must contain exactly one rule")
	}
	return func(x *exchange) bool { return !parts[0](x) }, nil
}

func compileLiteral(r swarm.RouteRule) matcher {
	values := r.Values
	switch r.Match {
	case swarm.MatchHost:
		return func(x *exchange) bool {
			return slices.ContainsFunc(values, func(name string) bool { return matchHost(x.hostName, name) })
		}
	case swarm.MatchPath:
		return func(x *exchange) bool { return slices.Contains(values, x.matchPath) }
	case swarm.MatchPrefix:
		return func(x *exchange) bool {
			for _, prefix := range values {
				if strings.HasPrefix(x.matchPath, prefix) {
					return true
				}
			}
			return false
		}
	}
	return func(x *exchange) bool { return slices.Contains(values, x.Method) }
}

// matchHost reports whether host matches name, in which a leading "*" matches exactly one label.
func matchHost(host, name string) bool {
	suffix, wildcard := strings.CutPrefix(name, "*")
	if !wildcard {
		return host == name
	}
	label, ok := strings.CutSuffix(host, suffix)
	return ok && label != "" && strings.IndexByte(label, '.') < 0
}

func compilePatterns(r swarm.RouteRule) (matcher, error) {
	var patterns []*regexp.Regexp
	for _, s := range r.Values {
		pattern, err := regexp.Compile(s)
		if err != nil {
			return nil, err
		}
		patterns = append(patterns, pattern)
	}
	matches := func(s string) bool {
		return slices.ContainsFunc(patterns, func(p *regexp.Regexp) bool { return p.MatchString(s) })
	}
	switch r.Match {
	case swarm.MatchHostRE:
		return func(x *exchange) bool { return matches(x.hostName) }, nil
	case swarm.MatchPathRE:
		return func(x *exchange) bool { return matches(x.matchPath) }, nil
	case swarm.MatchHeadRE:
		return func(x *exchange) bool { return x.hasHeader(r.Name, matches) }, nil
	}
	return func(x *exchange) bool { return x.hasQuery(r.Name, matches) }, nil
}

func (x *exchange) hasHeader(name string, matches func(string) bool) bool {
	for i := range x.Fields {
		if http1.EqualFold(x.Fields[i].Name, name) && matches(x.Fields[i].Value) {
			return true
		}
	}
	return http1.EqualFold(name, "Host") && matches(x.Host)
}

func (x *exchange) hasQuery(name string, matches func(string) bool) bool {
	values, _ := url.ParseQuery(strings.TrimPrefix(x.query, "?")) // ignore malformed parameters
	return slices.ContainsFunc(values[name], matches)
}

// prefixes is a list of IP ranges.
type prefixes []netip.Prefix

func parsePrefixes(values []string) (parsed prefixes, err error) {
	for _, value := range values {
		if address, err := netip.ParseAddr(value); err == nil {
			address = address.Unmap()
			parsed = append(parsed, netip.PrefixFrom(address, address.BitLen()))
			continue
		}
		prefix, err := netip.ParsePrefix(value)
		if err != nil {
			return nil, err
		}
		parsed = append(parsed, prefix.Masked())
	}
	return parsed, nil
}

func (p prefixes) contains(address netip.Addr) bool {
	for _, prefix := range p {
		if prefix.Contains(address) {
			return true
		}
	}
	return false
}
