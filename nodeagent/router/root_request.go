package router

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"syscall"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/internal/util/shorten"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	rootUserAgent    = "gitswarm-check"
	maxRootRedirects = 3
	maxRootResponse  = 1 << 20 // bytes of the header, and of the body that is read
)

// RequestRoot sends a GET request for the root of a route to the replica at address, with the path and headers
// that the proxy would send. It follows redirects within the route. It runs in the calling process, so it appears
// in no metric or access log. The result is false if the route would not forward such a request.
func (*Client) RequestRoot(ctx context.Context, route swarm.Route, address string, port swarm.RoutePort) (swarm.RootResponse, bool) {
	target, x := rootOf(route)
	if x == nil {
		return swarm.RootResponse{}, false
	}
	root := swarm.RootResponse{Route: route.Name, URL: shorten.Prefix(target.Host+target.EscapedPath(), maxLoggedField)}
	root.Atypical = port.Scheme == swarm.SchemeH2C || !slices.Contains(route.Rule.Hosts(), target.Host) ||
		slices.ContainsFunc(route.Steps, passesIdentity)
	for redirects := 0; x != nil && redirects <= maxRootRedirects; redirects++ {
		status, header, err := sendRootRequest(ctx, x, address, port.Scheme, cmp.Or(route.ServerName, x.hostName))
		if err != nil {
			root.Status, root.Error = explainRootError(ctx, err, port.Port)
			root.Atypical = root.Atypical && !errors.Is(err, syscall.ECONNREFUSED)
			break
		}
		root.Status = status
		location := header.Get("Location")
		next, err := target.Parse(location)
		if status/100 != 3 || err != nil || location == "" {
			break
		}
		if *next == *target {
			if header.Get("Set-Cookie") == "" { // with the cookie, a browser may get further
				root.Status, root.Error, root.Atypical = http.StatusLoopDetected, "it redirects to itself", true
			}
			break
		}
		if host := next.Hostname(); host != target.Hostname() && !slices.Contains(route.Rule.Hosts(), host) {
			break // a catch-all rule would match another site too
		}
		target, x = next, forwardedRequest(route, next)
	}
	return root, true
}

// passesIdentity reports whether a step tells the application who has logged in.
func passesIdentity(step swarm.RouteStep) bool {
	return step.Ask != nil || step.Auth != nil && (step.Auth.Header != "" || !step.Auth.Remove)
}

// rootOf returns the first URL that can be built from the route's rule and that the route forwards.
func rootOf(route swarm.Route) (*url.URL, *exchange) {
	if !observation.Forwards(route) {
		return nil, nil
	}
	const maxCandidates = 8
	hosts, paths := append(route.Rule.Hosts(), "localhost"), append([]string{"/"}, rulePaths(route.Rule)...)
	for _, host := range hosts[:min(len(hosts), maxCandidates)] {
		for _, path := range paths[:min(len(paths), maxCandidates)] {
			target := &url.URL{Scheme: (&exchange{secure: route.TLS}).scheme(), Host: strings.Replace(host, "*", "www", 1), Path: path}
			if x := forwardedRequest(route, target); x != nil {
				return target, x
			}
		}
	}
	return nil, nil
}

func rulePaths(rule swarm.RouteRule) (paths []string) {
	if rule.Match == swarm.MatchPath || rule.Match == swarm.MatchPrefix {
		return rule.Values
	}
	for _, part := range rule.Rules {
		paths = append(paths, rulePaths(part)...)
	}
	return paths
}

// forwardedRequest returns what the route would forward for target, or nil. Access controls are skipped.
func forwardedRequest(route swarm.Route, target *url.URL) *exchange {
	x := &exchange{
		Head:   http1.Head{Method: http.MethodGet, Target: target.RequestURI(), Host: target.Host},
		secure: target.Scheme == "https", peer: "127.0.0.1",
	}
	x.Fields = http1.Fields{{Name: "User-Agent", Value: rootUserAgent}, {Name: "Accept", Value: "text/html,*/*"}}
	if matches, err := compileRule(route.Rule); err != nil || !x.normalize(nil) || !matches(x) {
		return nil
	}
	server := new(Server)
	server.current.Store(&snapshot{Settings: new(Settings), index: newRouteIndex(nil)})
	for _, step := range route.Steps {
		if step.Path == nil && step.Headers == nil && step.Redirect == nil {
			continue
		}
		mw, err := server.newMiddleware(nil, step)
		if err != nil || mw.onRequest(x) != nil {
			return nil
		}
	}
	return x
}

func sendRootRequest(ctx context.Context, x *exchange, address string, scheme swarm.RouteScheme, serverName string) (status int, _ http.Header, _ error) {
	client := singleUseTransport(scheme, serverName)
	client.MaxResponseHeaderBytes = maxRootResponse
	defer client.CloseIdleConnections()
	base := "http://"
	if scheme == swarm.SchemeHTTPS {
		base = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+address+"/"+strings.TrimPrefix(x.path, "/")+x.query, nil)
	if err != nil {
		return 0, nil, err
	}
	req.Host = x.Host
	for _, field := range x.Fields {
		req.Header.Add(field.Name, field.Value)
	}
	resp, err := client.RoundTrip(req)
	if err != nil {
		return 0, nil, err
	}
	defer resp.Body.Close()
	// Closing early would fill the application's log with broken pipes. A body of unknown length may never end.
	_, _ = io.CopyN(io.Discard, resp.Body, min(resp.ContentLength, maxRootResponse))
	return resp.StatusCode, resp.Header, nil
}

// explainRootError never quotes err, which may contain the replica's output.
func explainRootError(ctx context.Context, err error, port uint16) (status int, reason string) {
	op, _ := errors.AsType[*net.OpError](err)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return http.StatusBadGateway, fmt.Sprintf("port %d refuses connections", port)
	case op != nil && op.Op == "dial":
		return http.StatusBadGateway, fmt.Sprintf("port %d is unreachable", port)
	case ctx.Err() != nil:
		return http.StatusGatewayTimeout, "no response in time"
	}
	return http.StatusBadGateway, fmt.Sprintf("port %d sent no valid response", port)
}
