package router

import (
	"cmp"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// redirect is the middleware that redirects to another scheme or port, or to a URL rewritten by a
// regular expression.
type redirect struct {
	requestOnly
	swarm.RedirectStep
	pattern *regexp.Regexp
	server  *Server
}

func newRedirect(server *Server, cfg *swarm.RedirectStep) (middleware, error) {
	s := redirect{RedirectStep: *cfg, server: server}
	if s.Pattern == "" {
		return s, nil
	}
	var err error
	s.pattern, err = regexp.Compile(s.Pattern)
	return s, err
}

func (s redirect) onRequest(x *exchange) *response {
	var to string
	if s.pattern == nil {
		to = s.schemeTarget(x)
	} else {
		to = s.patternTarget(x)
	}
	if to == "" {
		return nil
	}
	status := 302
	switch keepMethod := x.Method != http.MethodGet && x.Method != http.MethodHead; { // clients may change the method to GET on 301 and 302
	case s.Permanent && keepMethod:
		status = 308
	case s.Permanent:
		status = 301
	case keepMethod:
		status = 307
	}
	resp := textResponse(status, "Redirecting to "+to)
	resp.Fields.Add("Location", stripControl(to))
	return resp
}

// schemeTarget returns the request URL with the configured scheme and port, or "" if the client
// already uses them.
func (s redirect) schemeTarget(x *exchange) string {
	scheme, port := cmp.Or(s.Scheme, x.scheme()), s.Port
	if scheme == x.scheme() && (port == "" || port == portOf(x.Host, scheme) || port == x.Fields.Get("X-Forwarded-Port")) {
		return ""
	}
	if port == "" && scheme == "https" {
		port = s.server.current.Load().httpsPort(x)
	}
	return scheme + "://" + withPort(x.Host, scheme, port) + x.path + x.query
}

// patternTarget returns the rewritten request URL, or "" if it does not match or does not change.
// An HTTPS URL without a port gets the router's HTTPS port if the router serves its host.
func (s redirect) patternTarget(x *exchange) string {
	origin := x.scheme() + "://" + x.Host
	from := origin + x.path + x.query
	normalized := origin + x.normalizedPath() + x.query
	to := s.rewrite(from, normalized)
	if rest, secure := strings.CutPrefix(to, "https://"); secure {
		snap := s.server.current.Load()
		host := rest[:strings.IndexAny(rest+"/", "/?#")]
		if _, port := splitPort(host); port == "" && snap.index.servesHost(normalizeHost(host)) {
			to = "https://" + withPort(host, "https", snap.httpsPort(x)) + rest[len(host):]
		}
	}
	if to == from || to == normalized {
		return ""
	}
	return to
}

// httpsPort returns the port on which the client can reach the router over HTTPS, or "" for the
// default. The router's own port applies only if the client addressed one of the router's ports;
// otherwise NAT or a load balancer translates them.
func (s *snapshot) httpsPort(x *exchange) string {
	_, explicit := splitPort(x.Host)
	if x.secure {
		return explicit
	}
	if peer, _ := parseHop(x.peer); explicit == "" && s.trustedProxies.admits(x.conn, peer) {
		return ""
	}
	direct := false
	var ports []string
	for _, l := range s.Listening {
		port := strconv.Itoa(int(l.Port.Published))
		if l.Secure {
			ports = append(ports, port)
		} else if port == portOf(x.Host, "http") {
			direct = true
		}
	}
	if !direct || len(ports) == 0 || slices.Contains(ports, "443") {
		return ""
	}
	return ports[0]
}

// withPort replaces the port of authority. It omits the scheme's default port.
func withPort(authority, scheme, port string) string {
	host, _ := splitPort(authority)
	if port == "" || port == portOf(host, scheme) {
		return host
	}
	return host + ":" + port
}
