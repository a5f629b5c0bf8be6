package routes

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/lazyregexp"
	"github.com/gitswarm/gitswarm/swarm"
)

// middleware holds the options under traefik.http.middlewares.NAME.
type middleware struct {
	*component
	steps   swarm.RouteStep // built from the options; only one field is set
	result  []swarm.RouteStep
	chain   []string
	hosts   []string // allowed hosts; empty allows any
	maxBody int64

	security secureHeaders
}

// secureHeaders holds the options of the headers middleware that Traefik turns into security
// headers.
type secureHeaders struct {
	sslRedirect, temporary        bool // sslredirect
	stsSeconds                    int64
	subdomains, preload           bool
	frameDeny, noSniff, xssFilter bool
	frameOptions, xssValue        string
	development                   bool
}

// ensure returns *field, allocating it first if it is nil.
func ensure[T any](field **T) *T {
	if *field == nil {
		*field = new(T)
	}
	return *field
}

func (m *middleware) redirect() *swarm.RedirectStep   { return ensure(&m.steps.Redirect) }
func (m *middleware) auth() *swarm.AuthStep           { return ensure(&m.steps.Auth) }
func (m *middleware) headers() *swarm.HeadersStep     { return ensure(&m.steps.Headers) }
func (m *middleware) origins() *swarm.CrossOrigins    { return ensure(&m.headers().Origins) }
func (m *middleware) path() *swarm.PathStep           { return ensure(&m.steps.Path) }
func (m *middleware) rate() *swarm.RateStep           { return ensure(&m.steps.Rate) }
func (m *middleware) forwardAuth() *swarm.ForwardAuth { return ensure(&m.steps.Ask) }

func (m *middleware) request(name, value string) {
	if m.headers().Request == nil {
		m.headers().Request = make(map[string]string)
	}
	m.headers().Request[headerName(name)] = value
}

func (m *middleware) response(name, value string) {
	if m.headers().Response == nil {
		m.headers().Response = make(map[string]string)
	}
	m.headers().Response[headerName(name)] = value
}

// responseHeader returns a parser for an option that sets the given response header.
func responseHeader(header string) func(*middleware, setting) error {
	return func(m *middleware, s setting) error {
		if s.Value != "" {
			m.response(header, s.Value)
		}
		return checkHeader(header, s.Value)
	}
}

const (
	notBuffered      = "bodies are streamed, not buffered"
	ipStrategyReason = "the cluster knows clients by what its balancers say of them; leave ipstrategy out"
)

var middlewareOptions = []option[middleware]{
	{path: "redirectscheme.scheme", parse: text(func(m *middleware) *string { return &m.redirect().Scheme })},
	{path: "redirectscheme.port", parse: text(func(m *middleware) *string { return &m.redirect().Port })},
	{path: "redirectscheme.permanent", parse: toggle(func(m *middleware) *bool { return &m.redirect().Permanent })},
	{path: "redirectregex.regex", parse: expression(func(m *middleware) *string { return &m.redirect().Pattern })},
	{path: "redirectregex.replacement", parse: text(func(m *middleware) *string { return &m.redirect().To })},
	{path: "redirectregex.permanent", parse: toggle(func(m *middleware) *bool { return &m.redirect().Permanent })},

	{path: "basicauth.users", parse: list(func(m *middleware) *[]string { return &m.auth().Users })},
	{path: "basicauth.usersfile", class: swarm.Refused, text: "is a file beside Traefik, which is not read; write its lines as basicauth.users"},
	{path: "basicauth.realm", parse: text(func(m *middleware) *string { return &m.auth().Realm })},
	{path: "basicauth.headerfield", parse: func(m *middleware, s setting) error {
		m.auth().Header = headerName(s.Value)
		return checkHeader(s.Value, "")
	}},
	{path: "basicauth.removeheader", parse: toggle(func(m *middleware) *bool { return &m.auth().Remove })},

	{path: "headers.customrequestheaders.", parse: func(m *middleware, s setting) error {
		m.request(s.suffix, s.Value)
		return checkHeader(s.suffix, s.Value)
	}},
	{path: "headers.customresponseheaders.", parse: func(m *middleware, s setting) error {
		m.response(s.suffix, s.Value)
		return checkHeader(s.suffix, s.Value)
	}},
	{path: "headers.accesscontrolallowcredentials", parse: toggle(func(m *middleware) *bool { return &m.origins().Credentials })},
	{path: "headers.accesscontrolallowheaders", parse: list(func(m *middleware) *[]string { return &m.origins().Headers })},
	{path: "headers.accesscontrolallowmethods", parse: list(func(m *middleware) *[]string { return &m.origins().Methods })},
	{path: "headers.accesscontrolalloworiginlist", parse: list(func(m *middleware) *[]string { return &m.origins().Origins })},
	{path: "headers.accesscontrolalloworigin", parse: list(func(m *middleware) *[]string { return &m.origins().Origins })}, // until Traefik 2.2
	{path: "headers.accesscontrolalloworiginlistregex", parse: func(m *middleware, s setting) error {
		if err := list(func(m *middleware) *[]string { return &m.origins().Patterns })(m, s); err != nil {
			return err
		}
		return checkRegexps(m.origins().Patterns)
	}},
	{path: "headers.accesscontrolexposeheaders", parse: list(func(m *middleware) *[]string { return &m.origins().Exposed })},
	{path: "headers.accesscontrolmaxage", parse: timeout(func(m *middleware) *time.Duration { return &m.origins().MaxAge })},
	{path: "headers.addvaryheader", parse: toggle(func(m *middleware) *bool { return &m.origins().Vary })},
	{path: "headers.stsseconds", parse: number(func(m *middleware) *int64 { return &m.security.stsSeconds })},
	{path: "headers.stsincludesubdomains", parse: toggle(func(m *middleware) *bool { return &m.security.subdomains })},
	{path: "headers.stspreload", parse: toggle(func(m *middleware) *bool { return &m.security.preload })},
	{path: "headers.forcestsheader", class: swarm.Honoured, text: "browsers only apply this header over HTTPS"},
	{path: "headers.framedeny", parse: toggle(func(m *middleware) *bool { return &m.security.frameDeny })},
	{path: "headers.customframeoptionsvalue", parse: text(func(m *middleware) *string { return &m.security.frameOptions })},
	{path: "headers.contenttypenosniff", parse: toggle(func(m *middleware) *bool { return &m.security.noSniff })},
	{path: "headers.browserxssfilter", parse: toggle(func(m *middleware) *bool { return &m.security.xssFilter })},
	{path: "headers.custombrowserxssvalue", parse: text(func(m *middleware) *string { return &m.security.xssValue })},
	{path: "headers.contentsecuritypolicy", parse: responseHeader("Content-Security-Policy")},
	{path: "headers.contentsecuritypolicyreportonly", parse: responseHeader("Content-Security-Policy-Report-Only")},
	{path: "headers.referrerpolicy", parse: responseHeader("Referrer-Policy")},
	{path: "headers.permissionspolicy", parse: responseHeader("Permissions-Policy")},
	{path: "headers.featurepolicy", parse: responseHeader("Feature-Policy")},
	{path: "headers.publickey", class: swarm.Honoured, text: "browsers no longer support public key pinning"},
	{path: "headers.isdevelopment", parse: toggle(func(m *middleware) *bool { return &m.security.development })},
	{path: "headers.sslredirect", parse: toggle(func(m *middleware) *bool { return &m.security.sslRedirect })},
	{path: "headers.ssltemporaryredirect", parse: toggle(func(m *middleware) *bool { return &m.security.temporary })},
	{path: "headers.sslproxyheaders.", class: swarm.Honoured, text: "the cluster already knows whether a request used TLS"},
	{path: "headers.hostsproxyheaders", class: swarm.Honoured, text: "rules match the host of the request"},
	{path: "headers.sslhost", class: swarm.Warned, text: "use a redirectregex middleware"},
	{path: "headers.sslforcehost", class: swarm.Warned, text: "use a redirectregex middleware"},
	{path: "headers.allowedhosts", parse: list(func(m *middleware) *[]string { return &m.hosts })},

	{path: "stripprefix.prefixes", parse: list(func(m *middleware) *[]string { return &m.path().Strip })},
	{path: "stripprefix.forceslash", class: swarm.Honoured, text: "paths always start with /"},
	{path: "stripprefixregex.regex", parse: func(m *middleware, s setting) error {
		if err := list(func(m *middleware) *[]string { return &m.path().StripRE })(m, s); err != nil {
			return err
		}
		return checkRegexps(m.path().StripRE)
	}},
	{path: "addprefix.prefix", parse: text(func(m *middleware) *string { return &m.path().Add })},
	{path: "replacepath.path", parse: text(func(m *middleware) *string { return &m.path().Replace })},
	{path: "replacepathregex.regex", parse: expression(func(m *middleware) *string { return &m.path().Pattern })},
	{path: "replacepathregex.replacement", parse: text(func(m *middleware) *string { return &m.path().Replace })},

	{path: "ratelimit.average", parse: number(func(m *middleware) *int64 { return &m.rate().Average })},
	{path: "ratelimit.period", parse: timeout(func(m *middleware) *time.Duration { return &m.rate().Period })},
	{path: "ratelimit.burst", parse: number(func(m *middleware) *int64 { return &m.rate().Burst })},
	{path: "ratelimit.sourcecriterion.ipstrategy.", class: swarm.Honoured, text: "the cluster uses the client address reported by its load balancers"},
	{path: "ratelimit.sourcecriterion.", class: swarm.Warned, text: "requests are counted per client"},
	{path: "ratelimit.redis.", class: swarm.Warned, text: "each node counts the requests that it receives"},

	{path: "ipallowlist.sourcerange", parse: list(func(m *middleware) *[]string { return &m.steps.Allow })},
	{path: "ipallowlist.rejectstatuscode", class: swarm.Warned, text: "rejected clients get status 403"},
	{path: "ipallowlist.ipstrategy.", class: swarm.Refused, text: "is not looked at: " + ipStrategyReason},
	{path: "ipwhitelist.sourcerange", parse: list(func(m *middleware) *[]string { return &m.steps.Allow })},
	{path: "ipwhitelist.ipstrategy.", class: swarm.Refused, text: "is not looked at: " + ipStrategyReason},

	{path: "compress", parse: compress},
	{path: "compress.", parse: compress}, // content types and encodings

	{path: "forwardauth.address", parse: text(func(m *middleware) *string { return &m.forwardAuth().URL })},
	{path: "forwardauth.trustforwardheader", parse: toggle(func(m *middleware) *bool { return &m.forwardAuth().Trust })},
	{path: "forwardauth.authresponseheaders", parse: list(func(m *middleware) *[]string { return &m.forwardAuth().Headers })},
	{path: "forwardauth.authresponseheadersregex", parse: expression(func(m *middleware) *string { return &m.forwardAuth().Pattern })},
	{path: "forwardauth.authrequestheaders", parse: list(func(m *middleware) *[]string { return &m.forwardAuth().Request })},
	{path: "forwardauth.maxresponsebodysize", class: swarm.Honoured, text: "response size is always limited"},
	{path: "forwardauth.maxbodysize", class: swarm.Honoured, text: "only applies with forwardbody"},
	{path: "forwardauth.preservelocationheader", class: swarm.Warned, text: "the Location header is forwarded unchanged"},
	{path: "forwardauth.addauthcookiestoresponse", class: swarm.Warned, text: "cookies are forwarded only when the request is denied"},
	{path: "forwardauth.tls.insecureskipverify", class: swarm.Warned, text: "the auth server's certificate must be valid"},
	{path: "forwardauth.", class: swarm.Refused, text: "is not supported; leave it out if the service decides without it"},

	{path: "chain.middlewares", parse: list(func(m *middleware) *[]string { return &m.chain })},

	{path: "buffering.maxrequestbodybytes", parse: number(func(m *middleware) *int64 { return &m.maxBody })},
	{path: "buffering.memrequestbodybytes", class: swarm.Honoured, text: notBuffered},
	{path: "buffering.memresponsebodybytes", class: swarm.Honoured, text: notBuffered},
	{path: "buffering.", class: swarm.Warned, text: notBuffered},
	{path: "retry.", class: swarm.Honoured, text: "a request that did not reach a replica is retried on another"},
	{path: "circuitbreaker.", class: swarm.Warned, text: "replicas that refuse connections are temporarily skipped"},
	{path: "contenttype", class: swarm.Honoured, text: "responses keep their Content-Type"},
	{path: "contenttype.", class: swarm.Honoured, text: "responses keep their Content-Type"},
	{path: "encodedcharacters.", class: swarm.Honoured, text: "paths are forwarded unchanged"},
	{path: "errors.", class: swarm.Warned, text: "clients see the service's own error pages; to replace them, define the route with x-gitswarm.http and set error_page"},

	{path: "digestauth.", class: swarm.Refused, text: "is not supported; write basicauth"},
	{path: "inflightreq.", class: swarm.Refused, text: "is not supported; write ratelimit"},
	{path: "passtlsclientcert.", class: swarm.Refused, text: "is not supported: clients are asked for no certificate"},
	{path: "grpcweb.", class: swarm.Refused, text: "is not supported"},
	{path: "plugin.", class: swarm.Refused, text: "is a plugin of Traefik, which runs only there; leave it out if the route may be open without"},
}

func compress(m *middleware, _ setting) error {
	m.steps.Compress = m.enabled("compress")
	return nil
}

func checkRegexps(patterns []string) error {
	for _, pattern := range patterns {
		if err := checkRegexp(pattern); err != nil {
			return err
		}
	}
	return nil
}

// finish validates the combined options and converts them into route steps.
func (m *middleware) finish() error {
	if kinds := m.kinds(); len(kinds) > 1 {
		return fmt.Errorf("does several things, %s; write a middleware for each, and name them in their order", strings.Join(kinds, " and "))
	}
	if m.security.sslRedirect && !m.security.development {
		m.result = append(m.result, swarm.RouteStep{Redirect: &swarm.RedirectStep{Scheme: "https", Permanent: !m.security.temporary}})
	}
	m.addSecurityHeaders()
	if err := m.validate(); err != nil {
		return err
	}
	if !reflect.ValueOf(m.steps).IsZero() {
		m.result = append(m.result, m.steps)
	}
	return nil
}

// kinds returns the middleware types that m configures. The type is the first segment of an option
// path, such as "basicauth" in "basicauth.users".
func (m *middleware) kinds() []string {
	kinds := map[string]bool{}
	for _, s := range m.settings {
		kind, _, _ := strings.Cut(s.path, ".")
		kinds[kind] = true
	}
	return slices.Sorted(maps.Keys(kinds))
}

// addSecurityHeaders converts the shorthand security options into response headers.
func (m *middleware) addSecurityHeaders() {
	from := m.security
	if from.stsSeconds > 0 && !from.development {
		value := "max-age=" + strconv.FormatInt(from.stsSeconds, 10)
		if from.subdomains {
			value += "; includeSubDomains"
		}
		if from.preload {
			value += "; preload"
		}
		m.response("Strict-Transport-Security", value)
	}
	if from.frameDeny || from.frameOptions != "" {
		m.response("X-Frame-Options", cmp.Or(from.frameOptions, "DENY"))
	}
	if from.noSniff {
		m.response("X-Content-Type-Options", "nosniff")
	}
	if from.xssFilter || from.xssValue != "" {
		m.response("X-XSS-Protection", cmp.Or(from.xssValue, "1; mode=block"))
	}
}

// validate rejects a middleware that would not work as intended because an option is missing or
// invalid.
func (m *middleware) validate() error {
	switch step := m.steps; {
	case len(step.Allow) == 0 && slices.ContainsFunc(m.kinds(), func(kind string) bool { return kind == "ipallowlist" || kind == "ipwhitelist" }):
		return errors.New("names no client; write ipallowlist.sourcerange=10.0.0.0/8")
	case step.Redirect != nil && step.Redirect.Scheme == "" && step.Redirect.Pattern == "":
		return errors.New("does not say where it leads; write redirectscheme.scheme=https")
	case step.Redirect != nil && step.Redirect.Pattern != "" && step.Redirect.To == "":
		return errors.New("does not say where it leads; write redirectregex.replacement")
	case step.Auth != nil:
		return checkUsers(step.Auth.Users)
	case step.Ask != nil && !isURL(step.Ask.URL):
		return fmt.Errorf("asks at %q; write forwardauth.address=http://SERVICE:PORT/PATH", step.Ask.URL)
	case step.Path != nil && step.Path.Pattern != "" && step.Path.Replace == "":
		return errors.New("does not say what the path becomes; write replacepathregex.replacement")
	case step.Allow != nil:
		for _, client := range step.Allow {
			if err := checkClient(client); err != nil {
				return err
			}
		}
	case step.Rate != nil && (step.Rate.Average < 0 || step.Rate.Burst < 0 || step.Rate.Period < 0):
		return errors.New("has a limit below 0")
	case step.Rate != nil && step.Rate.Average == 0:
		m.steps.Rate = nil // no limit, as in Traefik
	}
	return nil
}

func isURL(text string) bool {
	parsed, err := url.Parse(text)
	return err == nil && (parsed.Scheme == "http" || parsed.Scheme == "https") && parsed.Host != ""
}

// htpasswdHash matches a bcrypt, Apache MD5 or SHA-1 password hash as written by htpasswd. It does
// not match a hash that was corrupted because Compose treated an unescaped $ as a variable.
var htpasswdHash = lazyregexp.New(`^(\$2[abxy]\$\d\d\$[./A-Za-z0-9]{53}|\$apr1\$[./A-Za-z0-9]{1,8}\$[./A-Za-z0-9]{22}|\{SHA\}[A-Za-z0-9+/]{27}=)$`)

// checkUsers rejects basic auth entries that could never authenticate a user.
func checkUsers(users []string) error {
	if len(users) == 0 {
		return errors.New("names no user; write basicauth.users=NAME:HASH")
	}
	for _, user := range users {
		name, hash, _ := strings.Cut(user, ":")
		if name == "" || !htpasswdHash.MatchString(hash) {
			return fmt.Errorf("has no hashed password for %q; write what `htpasswd -nB NAME` prints, with $$ for each $", truncate(name))
		}
	}
	return nil
}
