package router

import (
	"errors"
	"strings"

	"github.com/gitswarm/gitswarm/swarm"
)

// middleware is the compiled form of a swarm.RouteStep.
type middleware interface {
	// onRequest inspects or modifies the request. Returning a response short-circuits the chain.
	onRequest(x *exchange) *response

	// onResponse modifies the response from later middleware or from the upstream.
	onResponse(x *exchange, resp *response)
}

// requestOnly is embedded by middleware that does not modify responses.
type requestOnly struct{}

func (requestOnly) onResponse(*exchange, *response) {}

func (s *Server) newMiddleware(r *route, cfg swarm.RouteStep) (middleware, error) {
	switch {
	case cfg.Redirect != nil:
		return newRedirect(s, cfg.Redirect)
	case cfg.Auth != nil:
		auth, err := newBasicAuth(cfg.Auth)
		if err != nil || !isPreviewLogin(cfg.Auth) {
			return auth, err
		}
		r.login = &previewLogin{auth}
		return r.login, nil
	case cfg.Headers != nil:
		return newHeaders(cfg.Headers)
	case cfg.Path != nil:
		return newPathRewrite(cfg.Path)
	case cfg.Rate != nil:
		return newRateLimiter(cfg.Rate)
	case len(cfg.Allow) > 0:
		allowed, err := parsePrefixes(cfg.Allow)
		return ipAllowList{allowed: allowed}, err
	case cfg.Compress:
		return compress{}, nil
	case cfg.Ask != nil:
		return s.newForwardAuth(r, cfg.Ask)
	}
	return nil, errors.New("one of its middlewares is not supported by this build")
}

// ipAllowList is the middleware that rejects clients outside the allowed IP ranges.
type ipAllowList struct {
	requestOnly
	allowed prefixes
}

func (s ipAllowList) onRequest(x *exchange) *response {
	if s.allowed.admits(x.conn, x.client) {
		return nil
	}
	return textResponse(403, "Your IP address "+x.client.String()+" is not allowed.")
}

func (x *exchange) scheme() string {
	if x.secure {
		return "https"
	}
	return "http"
}

// stripControl removes control characters from text to prevent header injection.
func stripControl(text string) string {
	return strings.Map(func(c rune) rune {
		if c < ' ' || c == 0x7f {
			return -1
		}
		return c
	}, text)
}
