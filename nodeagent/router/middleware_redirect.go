package router

import (
	"net/http"
	"regexp"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// redirect is the middleware that redirects to another scheme or port, or to a URL rewritten by a
// regular expression.
type redirect struct {
	requestOnly
	swarm.RedirectStep
	pattern *regexp.Regexp
}

func newRedirect(cfg *swarm.RedirectStep) (middleware, error) {
	s := redirect{RedirectStep: *cfg}
	if s.Pattern == "" {
		return s, nil
	}
	var err error
	s.pattern, err = regexp.Compile(s.Pattern)
	return s, err
}

func (s redirect) onRequest(x *exchange) *response {
	from := x.scheme() + "://" + x.Host + x.path + x.query
	to := ""
	if s.pattern == nil {
		to = s.targetURL(x)
	} else if s.pattern.MatchString(from) {
		to = s.pattern.ReplaceAllString(from, s.To)
	}
	if to == "" || to == from {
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

// targetURL returns the request URL with the configured scheme and port. Default ports are omitted.
func (s redirect) targetURL(x *exchange) string {
	scheme := s.Scheme
	if scheme == "" {
		scheme = x.scheme()
	}
	host := x.Host
	if i := strings.LastIndexByte(host, ':'); i >= 0 && strings.IndexByte(host[i:], ']') < 0 && (s.Port != "" || scheme != x.scheme()) {
		host = host[:i]
	}
	if s.Port != "" && !(scheme == "https" && s.Port == "443" || scheme == "http" && s.Port == "80") {
		host += ":" + s.Port
	}
	return scheme + "://" + host + x.path + x.query
}
