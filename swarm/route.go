package swarm

import (
	"cmp"
	"slices"
	"strconv"
	"time"
)

// IngressLevel is the first data level that supports per-route limits, custom pages, canary
// releases, rollback on request errors and a floating IP.
const IngressLevel = 17

// Route is an HTTP ingress route. The reverse proxy on every node forwards matching requests to the
// replicas of the route's service.
type Route struct {
	Name     string    `cbor:"1,keyasint,omitempty"` // unique within the stack: "web", or a router name from Traefik labels
	Rule     RouteRule `cbor:"2,keyasint,omitzero"`  // selects the requests
	Plain    bool      `cbor:"3,keyasint,omitempty"` // serves http://
	TLS      bool      `cbor:"4,keyasint,omitempty"` // serves https://
	Priority int       `cbor:"5,keyasint,omitempty"` // the matching route with the highest priority wins; ties are broken by stack and name

	Port    uint16        `cbor:"6,keyasint,omitempty"` // port on which the replicas listen
	Scheme  RouteScheme   `cbor:"7,keyasint,omitempty"` // upstream protocol; empty means HTTP/1.1
	Sticky  *StickyCookie `cbor:"8,keyasint,omitempty"` // enables sticky sessions
	Check   *RouteCheck   `cbor:"9,keyasint,omitempty"` // active health check; failing replicas receive no requests
	MaxBody int64         `cbor:"10,keyasint,omitempty"`
	Timeout time.Duration `cbor:"11,keyasint,omitempty"` // time to the first byte of the response; 0 means unlimited

	Steps  []RouteStep `cbor:"12,keyasint,omitempty"` // middleware, applied in order
	Closed string      `cbor:"13,keyasint,omitempty"` // if set, the reason for rejecting matching requests, such as unsupported configuration; no other route is tried
	Line   int         `cbor:"14,keyasint,omitempty"` // line in the Compose file, for diagnostics
	Labels bool        `cbor:"15,keyasint,omitempty"` // derived from Traefik labels; active only once the cluster enables them
	Names  []string    `cbor:"16,keyasint,omitempty"` // certificate names in addition to the hosts in Rule, such as "*.example.org"
	Shared bool        `cbor:"17,keyasint,omitempty"` // a grant lets this route serve other stacks' domains, although its rule names no host
	Sealed Digest      `cbor:"18,keyasint,omitempty"` // blob that holds Steps if any of them come from an encrypted file; nodes keep it only in memory

	// For these options, the zero value selects the proxy's default.
	IdleTimeout    time.Duration `cbor:"19,keyasint,omitempty"` // how long an upload or a download may be paused
	MinUploadRate  int64         `cbor:"20,keyasint,omitempty"` // average bytes per second, enforced after IdleTimeout
	ConnectTimeout time.Duration `cbor:"21,keyasint,omitempty"` // time to connect to a replica
	QueueTimeout   time.Duration `cbor:"22,keyasint,omitempty"` // how long requests wait while no replica is available
	ServerName     string        `cbor:"23,keyasint,omitempty"` // TLS server name (SNI) for SchemeHTTPS

	ErrorPage   ErrorPage   `cbor:"24,keyasint,omitzero"`
	Maintenance Maintenance `cbor:"25,keyasint,omitzero"`

	// GuardHost prevents the route's forward auth from connecting to processes on the node. It is
	// false only for routes accepted before data level 15.
	GuardHost bool `cbor:"200,keyasint,omitempty"`
}

// WithoutGuardHost returns a copy of the routes with GuardHost cleared. This is how versions before
// data level 15 represent them.
func WithoutGuardHost(routes []Route) []Route {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].GuardHost = false
	}
	return routes
}

// RoutePort is the port and protocol on which replicas accept requests.
type RoutePort struct {
	Port   uint16      `cbor:"1,keyasint,omitempty"`
	Scheme RouteScheme `cbor:"2,keyasint,omitempty"` // see Route.Scheme
}

// OlderPorts holds the upstream ports of replicas that a rolling update has not yet replaced.
// Requests to those replicas use the ports of the revision that created them.
type OlderPorts struct {
	Spec  Digest               `cbor:"1,keyasint,omitempty"` // spec of the old replicas
	Ports map[string]RoutePort `cbor:"2,keyasint,omitempty"` // by route name or Port.OlderKey; others use their current port
}

// OlderKey identifies a published port in OlderPorts.
func (p Port) OlderKey() string {
	return "port " + p.Address + ":" + strconv.Itoa(int(p.Published)) + "/" + string(cmp.Or(p.Protocol, TCP))
}

// RouteScheme is the protocol that the proxy uses to connect to replicas.
type RouteScheme string

// The upstream protocols.
const (
	SchemeHTTP  RouteScheme = "http"
	SchemeHTTPS RouteScheme = "https" // the replica's certificate is not verified
	SchemeH2C   RouteScheme = "h2c"   // HTTP/2 without TLS, as used by gRPC servers
	SchemeNone  RouteScheme = "none"  // no upstream: Steps must respond, or the result is 404
)

// RouteMatch is the kind of matcher in a RouteRule.
type RouteMatch string

// The matcher kinds. A rule matches if any of its Values does; a rule without Match matches
// nothing.
//
// Hosts are compared in lower case, without the port or a trailing dot. Paths are normalized first:
// //, /./ and /../ are resolved, and %XX escapes are decoded unless they encode a percent sign or a
// reserved character (RFC 3986, section 2.2). A header or query parameter matches if any of its
// values does. Regular expressions use Go syntax and are not anchored.
const (
	MatchAll     RouteMatch = "and"  // all of Rules match
	MatchAny     RouteMatch = "or"   // any of Rules matches
	MatchNot     RouteMatch = "not"  // negates the single rule in Rules
	MatchHost    RouteMatch = "host" // lower case; the wildcard in *.example.org matches one label
	MatchHostRE  RouteMatch = "host regexp"
	MatchPath    RouteMatch = "path"
	MatchPrefix  RouteMatch = "path prefix" // string prefix: /api matches /apis
	MatchPathRE  RouteMatch = "path regexp"
	MatchMethod  RouteMatch = "method" // upper case
	MatchHeader  RouteMatch = "header" // the header is given by Name
	MatchHeadRE  RouteMatch = "header regexp"
	MatchQuery   RouteMatch = "query" // the parameter is given by Name
	MatchQueryRE RouteMatch = "query regexp"
	MatchClient  RouteMatch = "client" // client IP address or CIDR
)

// RouteRule is a tree of matchers that selects the requests for a route.
type RouteRule struct {
	Match  RouteMatch  `cbor:"1,keyasint,omitempty"`
	Name   string      `cbor:"2,keyasint,omitempty"`
	Values []string    `cbor:"3,keyasint,omitempty"`
	Rules  []RouteRule `cbor:"4,keyasint,omitempty"`
}

// Hosts returns the distinct host names that the rule matches, for use in certificates and conflict
// checks. MatchHostRE patterns contribute no names.
func (r RouteRule) Hosts() (hosts []string) {
	seen := map[string]bool{}
	r.eachHost(func(host string) {
		if !seen[host] {
			seen[host] = true
			hosts = append(hosts, host)
		}
	})
	return hosts
}

// AnyHost reports whether the rule can match hosts that Hosts does not return.
func (r RouteRule) AnyHost() bool {
	switch r.Match {
	case "", MatchHost:
		return false
	case MatchAll:
		return !slices.ContainsFunc(r.Rules, func(part RouteRule) bool { return !part.AnyHost() })
	case MatchAny:
		return slices.ContainsFunc(r.Rules, RouteRule.AnyHost)
	}
	return true
}

func (r RouteRule) eachHost(do func(string)) {
	switch r.Match {
	case MatchHost:
		for _, host := range r.Values {
			do(host)
		}
	case MatchAll, MatchAny:
		for _, part := range r.Rules {
			part.eachHost(do)
		}
	}
}

// StickyCookie configures sticky sessions: a cookie pins each client to the replica that served its
// first request.
type StickyCookie struct {
	Name     string        `cbor:"1,keyasint,omitempty"` // empty means a generated name
	Secure   bool          `cbor:"2,keyasint,omitempty"`
	HTTPOnly bool          `cbor:"3,keyasint,omitempty"`
	SameSite string        `cbor:"4,keyasint,omitempty"` // none, lax or strict
	MaxAge   time.Duration `cbor:"5,keyasint,omitempty"` // 0 means a session cookie
}

// RouteCheck configures an active HTTP health check of a route's replicas.
type RouteCheck struct {
	Path     string        `cbor:"1,keyasint,omitempty"`
	Interval time.Duration `cbor:"2,keyasint,omitempty"` // defaults to 30 s
	Timeout  time.Duration `cbor:"3,keyasint,omitempty"` // defaults to 5 s
	Status   int           `cbor:"4,keyasint,omitempty"` // expected status; 0 means 200 to 399
}

// RouteStep is a middleware that acts on a request or its response. Exactly one field is set.
type RouteStep struct {
	Redirect *RedirectStep `cbor:"1,keyasint,omitempty"`
	Auth     *AuthStep     `cbor:"2,keyasint,omitempty"`
	Headers  *HeadersStep  `cbor:"3,keyasint,omitempty"`
	Path     *PathStep     `cbor:"4,keyasint,omitempty"`
	Rate     *RateStep     `cbor:"5,keyasint,omitempty"`
	Allow    []string      `cbor:"6,keyasint,omitempty"` // allowlist of client addresses and CIDRs; other clients get 403
	Compress bool          `cbor:"7,keyasint,omitempty"`
	Ask      *ForwardAuth  `cbor:"8,keyasint,omitempty"`
}

// RedirectStep redirects clients, either to Scheme and Port or by rewriting URLs that match
// Pattern.
type RedirectStep struct {
	Scheme    string `cbor:"1,keyasint,omitempty"`
	Port      string `cbor:"2,keyasint,omitempty"`
	Pattern   string `cbor:"3,keyasint,omitempty"` // regexp for the full URL; other requests pass through
	To        string `cbor:"4,keyasint,omitempty"` // replacement; $1 or ${1} expands to a capture group
	Permanent bool   `cbor:"5,keyasint,omitempty"`

	// Hosts is set in previews. Pattern and To apply to the URL that the request would have in
	// production, and the result is translated back. It is a pointer to keep the step comparable.
	Hosts *PreviewHosts `cbor:"20,keyasint,omitempty"`
}

// AuthStep requires HTTP basic authentication.
type AuthStep struct {
	Users  []string `cbor:"1,keyasint,omitempty"` // "name:hash" entries in htpasswd format
	Realm  string   `cbor:"2,keyasint,omitempty"`
	Header string   `cbor:"3,keyasint,omitempty"` // request header that passes the user name upstream
	Remove bool     `cbor:"4,keyasint,omitempty"` // strip the credentials before proxying

	// CORSHosts is set for a preview's login. The proxy answers CORS preflights, which never carry
	// credentials, from pages on these hosts.
	CORSHosts PreviewHosts `cbor:"20,keyasint,omitempty"`
}

// HeadersStep sets request and response headers. An empty value removes the header.
type HeadersStep struct {
	Request  map[string]string `cbor:"1,keyasint,omitempty"`
	Response map[string]string `cbor:"2,keyasint,omitempty"`
	Origins  *CrossOrigins     `cbor:"3,keyasint,omitempty"`
}

// CrossOrigins configures cross-origin resource sharing (CORS).
type CrossOrigins struct {
	Origins     []string      `cbor:"1,keyasint,omitempty"` // "*" allows any origin
	Methods     []string      `cbor:"2,keyasint,omitempty"`
	Headers     []string      `cbor:"3,keyasint,omitempty"`
	Exposed     []string      `cbor:"4,keyasint,omitempty"`
	Credentials bool          `cbor:"5,keyasint,omitempty"`
	MaxAge      time.Duration `cbor:"6,keyasint,omitempty"`
	Vary        bool          `cbor:"7,keyasint,omitempty"`
	Patterns    []string      `cbor:"8,keyasint,omitempty"` // regular expressions for allowed origins
}

// PathStep rewrites the request path before it is proxied.
type PathStep struct {
	Strip   []string `cbor:"1,keyasint,omitempty"` // prefixes; the first that matches is removed
	Add     string   `cbor:"2,keyasint,omitempty"`
	Replace string   `cbor:"3,keyasint,omitempty"` // replaces the entire path
	Pattern string   `cbor:"4,keyasint,omitempty"` // with Replace: regexp for the part of the path to replace
	StripRE []string `cbor:"5,keyasint,omitempty"`
}

// RateStep is a rate limit per client IP address.
type RateStep struct {
	Average int64         `cbor:"1,keyasint,omitempty"` // requests per Period
	Period  time.Duration `cbor:"2,keyasint,omitempty"` // defaults to 1 s
	Burst   int64         `cbor:"3,keyasint,omitempty"` // defaults to 1
}

// ForwardAuth configures forward auth: a request is proxied only if the auth service at URL responds
// with 2xx.
type ForwardAuth struct {
	URL     string   `cbor:"1,keyasint,omitempty"`
	Headers []string `cbor:"2,keyasint,omitempty"` // auth response headers to copy to the upstream request
	Pattern string   `cbor:"3,keyasint,omitempty"` // regexp for further header names to copy
	Request []string `cbor:"4,keyasint,omitempty"` // request headers to send to the auth service; empty means all
	Trust   bool     `cbor:"5,keyasint,omitempty"` // pass on the client's X-Forwarded-* headers
}
