package swarm

import (
	"slices"
	"time"
)

// Route has every machine of the cluster answer some requests by a service's replicas.
type Route struct {
	Name     string    `cbor:"1,keyasint,omitempty"` // unique in its stack: "web", or the name of a router in Traefik's labels
	Rule     RouteRule `cbor:"2,keyasint,omitzero"`  // which requests
	Plain    bool      `cbor:"3,keyasint,omitempty"` // answers http://
	TLS      bool      `cbor:"4,keyasint,omitempty"` // answers https://
	Priority int       `cbor:"5,keyasint,omitempty"` // the highest of those whose Rule fits answers; then the first by stack and name

	Port    uint16        `cbor:"6,keyasint,omitempty"` // where the replicas listen
	Scheme  RouteScheme   `cbor:"7,keyasint,omitempty"` // what they speak; empty means HTTP/1.1
	Sticky  *StickyCookie `cbor:"8,keyasint,omitempty"` // a client stays with its replica
	Check   *RouteCheck   `cbor:"9,keyasint,omitempty"` // replicas that fail it get no requests
	MaxBody int64         `cbor:"10,keyasint,omitempty"`
	Timeout time.Duration `cbor:"11,keyasint,omitempty"` // for the first byte of an answer; 0 means unlimited

	Steps  []RouteStep `cbor:"12,keyasint,omitempty"` // what is done with a request on its way, in this order
	Closed string      `cbor:"13,keyasint,omitempty"` // why requests that fit are refused, and tried at no other route: something was not understood
	Line   int         `cbor:"14,keyasint,omitempty"` // of the Compose file, for messages
	Labels bool        `cbor:"15,keyasint,omitempty"` // it comes from Traefik's labels, which count once the cluster takes them
	Names  []string    `cbor:"16,keyasint,omitempty"` // of its certificate, beside those of Rule: "*.example.org"
	Shared bool        `cbor:"17,keyasint,omitempty"` // a grant lets it answer at host names of other stacks, although its rule names none
	Sealed Digest      `cbor:"18,keyasint,omitempty"` // blob: Steps, where a part of them comes from an encrypted file. Machines have them in memory alone

	// GuardHost keeps its forward auth from reaching programs on the node. Only routes that a
	// build before data level 15 accepted lack it.
	GuardHost bool `cbor:"200,keyasint,omitempty"`
}

// WithoutGuardHost returns routes as builds before data level 15 know them.
func WithoutGuardHost(routes []Route) []Route {
	routes = slices.Clone(routes)
	for i := range routes {
		routes[i].GuardHost = false
	}
	return routes
}

// RoutePort is where replicas take requests.
type RoutePort struct {
	Port   uint16      `cbor:"1,keyasint,omitempty"`
	Scheme RouteScheme `cbor:"2,keyasint,omitempty"` // as in Route
}

// OlderPorts are the ports to which routes go of replicas that a rollout has yet to replace:
// those that their own revision names.
type OlderPorts struct {
	Spec  Digest               `cbor:"1,keyasint,omitempty"` // of these replicas
	Ports map[string]RoutePort `cbor:"2,keyasint,omitempty"` // by the name of a route; any other goes where it says
}

// RouteScheme is what replicas speak.
type RouteScheme string

// The schemes.
const (
	SchemeHTTP  RouteScheme = "http"
	SchemeHTTPS RouteScheme = "https" // whatever certificate they have
	SchemeH2C   RouteScheme = "h2c"   // HTTP/2 without TLS, as gRPC servers do
	SchemeNone  RouteScheme = "none"  // no replica is asked: Steps answer, else it is 404
)

// RouteMatch is what a RouteRule looks at.
type RouteMatch string

// What rules look at. A rule fits if one of its Values does, and one without Match fits no
// request. Hosts are compared in lower case, without port and final dot. Paths are compared
// as a server sees them: //, /./ and /../ are resolved, and of %XX all but what stands for
// a percent sign or a reserved character (RFC 3986, 2.2). A header or a query fits if one of
// those with its name does. Regular expressions are Go's, and may fit a part of the text.
const (
	MatchAll     RouteMatch = "and"  // of Rules
	MatchAny     RouteMatch = "or"   // of Rules
	MatchNot     RouteMatch = "not"  // the one of Rules
	MatchHost    RouteMatch = "host" // in lower case; *.example.org stands for one label more
	MatchHostRE  RouteMatch = "host regexp"
	MatchPath    RouteMatch = "path"
	MatchPrefix  RouteMatch = "path prefix" // of the text: /api fits /apis
	MatchPathRE  RouteMatch = "path regexp"
	MatchMethod  RouteMatch = "method" // in upper case
	MatchHeader  RouteMatch = "header" // Name
	MatchHeadRE  RouteMatch = "header regexp"
	MatchQuery   RouteMatch = "query" // Name
	MatchQueryRE RouteMatch = "query regexp"
	MatchClient  RouteMatch = "client" // an address or a CIDR
)

// RouteRule says which requests are meant.
type RouteRule struct {
	Match  RouteMatch  `cbor:"1,keyasint,omitempty"`
	Name   string      `cbor:"2,keyasint,omitempty"`
	Values []string    `cbor:"3,keyasint,omitempty"`
	Rules  []RouteRule `cbor:"4,keyasint,omitempty"`
}

// Hosts lists the host names that a rule lets in, each once: for certificates, and for
// who else wants them. A pattern of MatchHostRE names none.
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

// AnyHost reports whether a rule also fits hosts that Hosts does not list.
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

// StickyCookie leads a client back to the replica that answered it first.
type StickyCookie struct {
	Name     string        `cbor:"1,keyasint,omitempty"` // empty means one of its own
	Secure   bool          `cbor:"2,keyasint,omitempty"`
	HTTPOnly bool          `cbor:"3,keyasint,omitempty"`
	SameSite string        `cbor:"4,keyasint,omitempty"` // none, lax or strict
	MaxAge   time.Duration `cbor:"5,keyasint,omitempty"` // 0 means as long as the browser runs
}

// RouteCheck asks replicas whether they want requests.
type RouteCheck struct {
	Path     string        `cbor:"1,keyasint,omitempty"`
	Interval time.Duration `cbor:"2,keyasint,omitempty"` // 30 s unless set
	Timeout  time.Duration `cbor:"3,keyasint,omitempty"` // 5 s unless set
	Status   int           `cbor:"4,keyasint,omitempty"` // 0 means 200 to 399
}

// RouteStep is one thing that is done with a request or its answer: one field is set.
type RouteStep struct {
	Redirect *RedirectStep `cbor:"1,keyasint,omitempty"`
	Auth     *AuthStep     `cbor:"2,keyasint,omitempty"`
	Headers  *HeadersStep  `cbor:"3,keyasint,omitempty"`
	Path     *PathStep     `cbor:"4,keyasint,omitempty"`
	Rate     *RateStep     `cbor:"5,keyasint,omitempty"`
	Allow    []string      `cbor:"6,keyasint,omitempty"` // addresses and CIDRs of clients; others get 403
	Compress bool          `cbor:"7,keyasint,omitempty"`
	Ask      *AskStep      `cbor:"8,keyasint,omitempty"`
}

// RedirectStep sends clients elsewhere: to Scheme and Port, or where Pattern leads.
type RedirectStep struct {
	Scheme    string `cbor:"1,keyasint,omitempty"`
	Port      string `cbor:"2,keyasint,omitempty"`
	Pattern   string `cbor:"3,keyasint,omitempty"` // of the whole URL; one that it does not fit goes on
	To        string `cbor:"4,keyasint,omitempty"` // with $1 or ${1} for what was in parentheses
	Permanent bool   `cbor:"5,keyasint,omitempty"`
}

// AuthStep asks for a name and a password.
type AuthStep struct {
	Users  []string `cbor:"1,keyasint,omitempty"` // "name:hash", as htpasswd writes them
	Realm  string   `cbor:"2,keyasint,omitempty"`
	Header string   `cbor:"3,keyasint,omitempty"` // tells the replica the name
	Remove bool     `cbor:"4,keyasint,omitempty"` // the replica does not see the password
}

// HeadersStep sets headers; an empty value removes one.
type HeadersStep struct {
	Request  map[string]string `cbor:"1,keyasint,omitempty"`
	Response map[string]string `cbor:"2,keyasint,omitempty"`
	Origins  *CrossOrigins     `cbor:"3,keyasint,omitempty"`
}

// CrossOrigins answers browsers that ask for a page of another host (CORS).
type CrossOrigins struct {
	Origins     []string      `cbor:"1,keyasint,omitempty"` // "*" is any
	Methods     []string      `cbor:"2,keyasint,omitempty"`
	Headers     []string      `cbor:"3,keyasint,omitempty"`
	Exposed     []string      `cbor:"4,keyasint,omitempty"`
	Credentials bool          `cbor:"5,keyasint,omitempty"`
	MaxAge      time.Duration `cbor:"6,keyasint,omitempty"`
	Vary        bool          `cbor:"7,keyasint,omitempty"`
	Patterns    []string      `cbor:"8,keyasint,omitempty"` // of origins, as regular expressions
}

// PathStep changes the path that the replica sees.
type PathStep struct {
	Strip   []string `cbor:"1,keyasint,omitempty"` // the first of these that it begins with
	Add     string   `cbor:"2,keyasint,omitempty"`
	Replace string   `cbor:"3,keyasint,omitempty"` // the whole path
	Pattern string   `cbor:"4,keyasint,omitempty"` // with Replace: what of the path it replaces
	StripRE []string `cbor:"5,keyasint,omitempty"`
}

// RateStep limits the requests of each client address.
type RateStep struct {
	Average int64         `cbor:"1,keyasint,omitempty"` // in each Period
	Period  time.Duration `cbor:"2,keyasint,omitempty"` // a second unless set
	Burst   int64         `cbor:"3,keyasint,omitempty"` // 1 unless set
}

// AskStep lets another service decide: a request goes on if that answers with 2xx.
type AskStep struct {
	URL     string   `cbor:"1,keyasint,omitempty"`
	Headers []string `cbor:"2,keyasint,omitempty"` // of its answer that the replica sees
	Pattern string   `cbor:"3,keyasint,omitempty"` // of names of such headers
	Request []string `cbor:"4,keyasint,omitempty"` // headers that it sees; none means all
	Trust   bool     `cbor:"5,keyasint,omitempty"` // X-Forwarded-* of the client are passed on
}
