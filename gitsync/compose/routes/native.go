package routes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/closedroute"
	"github.com/gitswarm/gitswarm/internal/util/boolean"
	"github.com/gitswarm/gitswarm/swarm"
)

// httpEntry holds the state for parsing one entry of x-gitswarm.http.
type httpEntry struct {
	*builder
	service string
	line    int
	key     string // path suffix of the entry, such as "[1]"
	keys    map[string]any
	refused bool

	parent   *httpEntry // set while parsing a nested mapping
	loadPage func(rule, name string) swarm.Digest
}

// nativeKeys maps the keys of x-gitswarm.http to their descriptions in the documentation.
var nativeKeys = map[string]string{
	"host":         "one or more domains: `shop.example.org`, `\"*.example.org\"`, or `\"*\"` for all. An `http://` prefix disables HTTPS. No certificate is issued for `\"*\"` or an IP address, so these are not redirected to HTTPS",
	"path":         "matches only this path and the paths below it, such as `/api`",
	"port":         "the port that the service listens on; optional if the service exposes or publishes exactly one port, or its image exposes one. Use `8443/https` or `50051/h2c` for those protocols",
	"redirect":     "`false` also serves plain HTTP instead of redirecting to HTTPS. A URL redirects clients there, keeping the request path if the URL has none",
	"auth":         "basic auth as `NAME: HASH` from `htpasswd -nB NAME`, with `$$` for each `$`; or the URL of a forward auth service",
	"allow":        "the only client addresses or CIDR ranges that may use the route, such as `[203.0.113.0/24]`; others get status 403",
	"headers":      "response headers to set, such as `X-Frame-Options: DENY`; an empty value removes the header. Put request headers under `request:`",
	"strip_prefix": "`true` removes `path` before the request is forwarded; or the prefix to remove",
	"sticky":       "`true` enables cookie-based sticky sessions, which send a client to the same replica",
	"max_body":     "maximum request body size, such as `20m`",
	"timeout":      "how long to wait for the service to start responding, such as `30s`",

	"idle_timeout":    "how long an upload or a download may stall, such as `1h`; see [timeouts and limits](#timeouts-and-limits)",
	"min_upload_rate": "minimum average speed of a request body in bytes per second, such as `10k`",
	"connect_timeout": "how long to wait for a connection to a replica, such as `5s`",
	"queue_timeout":   "how long requests wait while no replica is available, such as `1m`",
	"server_name":     "the TLS server name (SNI) to send to a service on a port such as `8443/https`; defaults to the request's host",
	"error_page":      "an HTML file to show for errors; see [error and maintenance pages](#error-pages-and-maintenance-mode)",
	"maintenance":     "`true` responds with status 503 instead of forwarding requests; see [error and maintenance pages](#error-pages-and-maintenance-mode)",
}

// parseNative parses x-gitswarm.http, which is a host, a mapping, or a list of either. If the key
// is present, the service's Traefik routers are ignored. Setting it to false therefore turns off
// all of the service's routes.
func (r *builder) parseNative(from Given) {
	base := httpEntry{builder: r, service: from.Service, line: from.Line, loadPage: from.LoadPage}
	items, ok := from.HTTP.([]any)
	if !ok {
		if from.HTTP != false {
			base.parse(from.HTTP, from.Ports)
		}
		return
	}
	for i, item := range items {
		e := base
		e.key = fmt.Sprintf("[%d]", i)
		e.parse(item, from.Ports)
	}
}

// normalizeBool converts a spelling of true or false to a bool. Other values are returned unchanged.
func normalizeBool(value any) any {
	if on, ok := boolean.Parse(scalar(value)); ok {
		return on
	}
	return value
}

// boolOrName is normalizeBool for a key that also takes a name, which a single character is.
func boolOrName(value any) any {
	if len(scalar(value)) == 1 {
		return value
	}
	return normalizeBool(value)
}

// warnIfBool warns about a name that would be a boolean in other keys.
func (e *httpEntry) warnIfBool(key, kind, name string) {
	if on, ok := boolean.Parse(name); ok && len(name) == 1 {
		e.findings = append(e.findings, swarm.Finding{
			Rule: e.rule(key), Class: swarm.Warned, Service: e.service,
			Text: fmt.Sprintf("%s is used as a %s name; write %t if you mean the boolean", name, kind, on),
		})
	}
}

// rule returns the full path of one of the entry's keys, such as ".host".
func (e *httpEntry) rule(key string) string {
	return "services." + e.service + ".x-gitswarm.http" + e.key + key
}

func (e *httpEntry) refuse(key, format string, args ...any) {
	cmp.Or(e.parent, e).refused = true
	e.findings = append(e.findings, swarm.Finding{
		Rule: e.rule(key), Class: swarm.Refused, Service: e.service,
		Text: closedroute.Explain(fmt.Sprintf(format, args...)), // it shares parsers with labels
	})
}

func (e *httpEntry) parse(value any, ports []uint16) {
	switch value := value.(type) {
	case map[string]any:
		e.keys = maps.Clone(value)
		for key, normalize := range map[string]func(any) any{"redirect": normalizeBool, "strip_prefix": normalizeBool, "sticky": boolOrName} {
			if given, ok := value[key]; ok {
				e.keys[key] = normalize(given)
			}
		}
	case string:
		e.keys = map[string]any{"host": value}
		e.warnIfBool("", "host", value)
	default:
		e.refuse("", "invalid value %v; use a host name such as shop.example.org, or {host: shop.example.org, port: 8080}", value)
		return
	}
	for _, key := range slices.Sorted(maps.Keys(e.keys)) {
		if nativeKeys[key] == "" {
			e.refuse("."+key, "unknown key; valid keys are %s", strings.Join(slices.Sorted(maps.Keys(nativeKeys)), ", "))
		}
	}

	addresses := e.addresses()
	route := swarm.Route{Name: e.service, Line: e.line, Sticky: e.sticky(), MaxBody: e.size("max_body"), Timeout: e.duration("timeout")}
	e.redirect(&route, addresses)
	e.port(&route, ports)
	e.limits(&route)
	route.ServerName, route.ErrorPage, route.Maintenance = e.serverName(route.Scheme), e.errorPage(), e.maintenance()
	e.allow(&route)
	e.auth(&route)
	e.headers(&route)
	var routes []swarm.Route
	for _, group := range groupAddresses(addresses) {
		routes = append(routes, e.route(route, group))
	}
	if !e.refused {
		e.routes[e.service] = append(e.routes[e.service], routes...)
	}
}

// address is a host and path that clients request.
type address struct {
	host, path string
	plain      bool // HTTP only
}

// canShareRoute reports whether one route can serve both addresses. A route has a single priority,
// and redirects either all or none of its hosts to HTTPS.
func (a address) canShareRoute(b address) bool {
	return a.path == b.path && a.plain == b.plain && strings.HasPrefix(a.host, "*") == strings.HasPrefix(b.host, "*") &&
		hasCertificate(a.host) == hasCertificate(b.host)
}

func groupAddresses(addresses []address) (groups [][]address) {
	for _, a := range addresses {
		at := slices.IndexFunc(groups, func(group []address) bool { return group[0].canShareRoute(a) })
		if at < 0 {
			groups = append(groups, []address{a})
		} else if !slices.Contains(groups[at], a) {
			groups[at] = append(groups[at], a)
		}
	}
	return groups
}

// addresses parses the `host:` and `path:` keys, each of which may be a list.
func (e *httpEntry) addresses() (all []address) {
	hosts := e.texts("host")
	if len(hosts) == 0 {
		e.refuse("", `host is required; use host: shop.example.org, or host: "*" for all hosts`)
	}
	var paths []string
	for _, text := range e.texts("path") {
		path, err := parsePath(text)
		if err != nil {
			e.refuse(".path", "%v", err)
		}
		paths = append(paths, path)
	}
	for _, text := range hosts {
		a, err := parseAddress(text)
		switch {
		case err != nil:
			e.refuse(e.hostKey(), "%v", err)
		case a.path != "" && len(paths) > 0:
			e.refuse(".path", "host: already includes a path; set the path in one place only")
		case len(paths) == 0:
			all = append(all, a)
		}
		for _, path := range paths {
			all = append(all, address{a.host, path, a.plain})
		}
	}
	return all
}

// hostKey returns the suffix to append to the key path in errors about the host. The short syntax
// has no `host:` key, so its suffix is empty.
func (e *httpEntry) hostKey() string {
	if len(e.keys) == 1 {
		return ""
	}
	return ".host"
}

func parseAddress(text string) (a address, err error) {
	rest, plain := strings.CutPrefix(text, "http://")
	rest = strings.TrimPrefix(rest, "https://")
	host, path, found := strings.Cut(rest, "/")
	if a.plain = plain; found {
		if a.path, err = parsePath("/" + path); err != nil {
			return a, err
		}
	}
	if host == "*" {
		a.host = host
		return a, nil
	}
	if portSuffix.MatchString(host) {
		return a, fmt.Errorf("%q includes a port, but routes are served on ports 80 and 443; to set the service's port, use port:", host)
	}
	a.host, err = normalizeHost(host)
	return a, err
}

// parsePath normalizes /api, /api/ and /api/* to /api, and / to "".
func parsePath(text string) (string, error) {
	path := strings.TrimRight(strings.TrimSuffix(text, "/*"), "/")
	if text == "" || text[0] != '/' {
		return "", fmt.Errorf("invalid path %q; must start with /", text)
	}
	if strings.ContainsAny(path, "*?#{} ") || strings.Contains(path, "//") {
		return "", fmt.Errorf("invalid path %q; use a plain prefix such as /api, which also matches the paths below it", text)
	}
	return path, nil
}

// Priority offsets by kind of host. Regardless of path, shop.example.org takes precedence over
// *.example.org, which takes precedence over *. Within one kind the longest path wins. Label routes
// rank lower, unless adjustPriorities raises them.
const (
	wildcardHosts = 5_000
	exactHosts    = 10_000
)

func (e *httpEntry) route(route swarm.Route, group []address) swarm.Route {
	first := group[0]
	var hosts []string
	for _, a := range group {
		hosts = append(hosts, a.host)
	}
	route.Rule = swarm.RouteRule{Match: swarm.MatchHost, Values: hosts}
	if first.host == "*" {
		route.Rule = matchAny
	}
	if first.path != "" {
		below := combine(swarm.MatchAny,
			swarm.RouteRule{Match: swarm.MatchPath, Values: []string{first.path}},
			swarm.RouteRule{Match: swarm.MatchPrefix, Values: []string{first.path + "/"}})
		route.Rule = combine(swarm.MatchAll, route.Rule, below)
	}
	route.Priority = 1 + min(len(first.path), wildcardHosts-1)
	if !strings.HasPrefix(first.host, "*") {
		route.Priority += exactHosts
	} else if first.host != "*" {
		route.Priority += wildcardHosts
	}

	route.Plain, route.TLS = true, !first.plain
	if first.plain || !hasCertificate(first.host) { // no HTTPS to redirect to
		route.Steps = slices.DeleteFunc(slices.Clone(route.Steps), func(step swarm.RouteStep) bool { return step.Redirect != nil && step.Redirect.Scheme == "https" })
	}
	if prefixes := e.stripPrefixes(first.path); len(prefixes) > 0 {
		route.Steps = append(slices.Clip(route.Steps), swarm.RouteStep{Path: &swarm.PathStep{Strip: prefixes}})
	}
	return route
}

// hasCertificate reports whether a CA can issue a certificate for a host. It returns false for "*"
// and for IP addresses.
func hasCertificate(host string) bool {
	_, err := netip.ParseAddr(strings.Trim(host, "[]"))
	return host != "*" && err != nil
}

// stripPrefixes parses strip_prefix and returns the path prefixes to remove before a request is
// forwarded.
func (e *httpEntry) stripPrefixes(path string) []string {
	switch value := e.keys["strip_prefix"]; {
	case value == nil || value == false:
		return nil
	case value == true && path == "":
		e.refuse(".strip_prefix", "requires a path; add path: /api, or specify the prefix to remove")
		return nil
	case value == true:
		return []string{path}
	}
	prefixes := e.texts("strip_prefix")
	for i, text := range prefixes {
		prefix, err := parsePath(text)
		if err != nil || prefix == "" {
			e.refuse(".strip_prefix", "invalid prefix %q; use a path such as /api", text)
		}
		prefixes[i] = prefix
	}
	return prefixes
}

// port parses the upstream port and its optional protocol.
func (e *httpEntry) port(route *swarm.Route, ports []uint16) {
	text := e.text("port")
	if route.Scheme == swarm.SchemeNone {
		return
	}
	if text == "" {
		ports = slices.Compact(slices.Sorted(slices.Values(ports)))
		if len(ports) > 1 {
			e.refuse("", "port is required because the service has several ports (%s); add port: %d", strings.Trim(fmt.Sprint(ports), "[]"), ports[0])
		}
		route.Port = lowest(ports)
		return
	}
	number, scheme, _ := strings.Cut(text, "/")
	route.Scheme = swarm.RouteScheme(scheme)
	port, err := portNumber(number)
	if err == nil && !slices.Contains([]swarm.RouteScheme{"", swarm.SchemeHTTP, swarm.SchemeHTTPS, swarm.SchemeH2C}, route.Scheme) {
		err = errors.New("the protocol after / must be http, https or h2c")
	}
	if err != nil {
		e.refuse(".port", "%q: %v", text, err)
	}
	route.Port = port
	if route.Scheme == swarm.SchemeHTTP {
		route.Scheme = ""
	}
}
