package router

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/http1"
	"github.com/gitswarm/gitswarm/internal/util/netutil/dialguard"
	"github.com/gitswarm/gitswarm/swarm"
)

// forwardAuth is the forward auth middleware. It delegates authorization to another service: a 2xx
// response allows the request, and any other response is returned to the client.
type forwardAuth struct {
	requestOnly
	swarm.ForwardAuth
	headerPattern *regexp.Regexp

	internalRoute *route       // set if the auth service runs in the cluster
	path          string       // request path and query for internalRoute
	client        *http.Client // set if the auth service is external
}

const (
	forwardAuthTimeout  = 30 * time.Second
	maxAuthResponseBody = 1 << 20 // maximum bytes relayed to the client
)

// errAuthSwitchedProtocols reports a 101 response from the auth service. It cannot be relayed to
// the client, because the auth request never asks for an upgrade (RFC 9110, section 7.8).
var errAuthSwitchedProtocols = errors.New("the auth service switched protocols")

func (s *Server) newForwardAuth(r *route, cfg *swarm.ForwardAuth) (middleware, error) {
	a := &forwardAuth{ForwardAuth: *cfg}
	if a.Pattern != "" {
		pattern, err := regexp.Compile(a.Pattern)
		if err != nil {
			return nil, err
		}
		a.headerPattern = pattern
	}
	authURL, err := url.Parse(cfg.URL)
	if err != nil {
		return nil, err
	}
	if service, internal := r.Asked[authURL.Hostname()]; internal {
		return a, s.useInternalAuth(r, a, service, authURL)
	}
	dialer := net.Dialer{Timeout: forwardAuthTimeout, Resolver: &net.Resolver{PreferGo: true, Dial: s.dialResolver}, Control: s.rejectLocalAddress}
	if r.GuardHost {
		dialer.Control = s.guardHost
	}
	a.client = &http.Client{
		Timeout:       forwardAuthTimeout,
		Transport:     &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: 64, IdleConnTimeout: idleConnTimeout, DisableCompression: true, TLSClientConfig: &tls.Config{RootCAs: s.roots}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return a, nil
}

// useInternalAuth configures a to call a forward auth service in the cluster. Calls are load
// balanced across its replicas like any other proxied request.
func (s *Server) useInternalAuth(r *route, a *forwardAuth, service swarm.ServiceID, authURL *url.URL) error {
	port, scheme := uint64(80), swarm.SchemeHTTP
	if authURL.Scheme == "https" {
		port, scheme = 443, swarm.SchemeHTTPS
	}
	if authURL.Port() != "" {
		var err error
		if port, err = strconv.ParseUint(authURL.Port(), 10, 16); err != nil {
			return err
		}
	}
	a.internalRoute = &route{Route: swarm.Route{Timeout: forwardAuthTimeout}, protocol: scheme, pool: s.poolFor(targetKey{Service: service, Port: uint16(port)})}
	a.path = authURL.RequestURI()
	r.authPools = append(r.authPools, a.internalRoute.pool)
	return nil
}

// rejectLocalAddress is a dial control function that rejects loopback, link-local, unspecified and
// multicast addresses. It keeps route authors from reaching services on the node (SSRF).
func (s *Server) rejectLocalAddress(_, address string, _ syscall.RawConn) error {
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if ip := addr.Addr().Unmap(); !s.allowLocalAuth && dialguard.IsLocal(ip) {
		return fmt.Errorf("%s is a local address of the node", ip)
	}
	return nil
}

// secondResolver is the fallback name server that Go's resolver uses when it cannot read
// resolv.conf.
const secondResolver = "[::1]:53"

// dialResolver dials a name server from the routing table, because the sandboxed process cannot
// read resolv.conf.
func (s *Server) dialResolver(ctx context.Context, network, address string) (net.Conn, error) {
	var dialer net.Dialer
	err := errors.New("no name server is configured")
	servers := s.current.Load().Resolvers
	if address == secondResolver && len(servers) > 1 {
		servers = servers[1:]
	}
	for _, server := range servers {
		var c net.Conn
		if c, err = dialer.DialContext(ctx, network, server); err == nil {
			return c, nil
		}
	}
	return nil, err
}

func (s *forwardAuth) onRequest(x *exchange) *response {
	granted, denial := s.authorize(x, x.path)
	// The auth service may have rules for paths, and may not normalize them as the upstream does.
	if path := x.normalizedPath(); denial == nil && !http1.EqualFold(path, x.path) {
		_, denial = s.authorize(x, path)
	}
	if denial == nil {
		s.copyAuthHeaders(granted, x)
	}
	return denial
}

// authorize asks the auth service whether the client may request path. It returns either the
// headers of the approval or the response for the client.
func (s *forwardAuth) authorize(x *exchange, path string) (granted http1.Fields, denial *response) {
	fields := s.requestFields(x, path)
	var head *http1.Head
	var body []byte
	var err error
	if s.internalRoute != nil {
		head, body, err = s.callInternal(x, fields)
	} else {
		head, body, err = s.callExternal(fields)
	}
	if err != nil {
		return nil, textResponse(500, "The authentication service did not respond.")
	}
	if head.Status >= 200 && head.Status < 300 {
		return head.Fields, nil
	}
	head.Length = int64(len(body))
	return nil, &response{Head: head, body: bytes.NewReader(body)} // typically a login page or redirect
}

// requestFields returns the headers to send to the forward auth service.
func (s *forwardAuth) requestFields(x *exchange, path string) (fields http1.Fields) {
	for _, f := range x.Fields {
		if len(s.Request) == 0 || isForwardingHeader(f.Name) || slices.ContainsFunc(s.Request, func(name string) bool { return http1.EqualFold(name, f.Name) }) {
			fields = append(fields, f)
		}
	}
	// Load balancers pass these two headers on from clients, so their values cannot be trusted.
	fields.Set("X-Forwarded-Method", x.Method)
	fields.Set("X-Forwarded-Uri", path+x.query)
	return fields
}

// subrequestClient acts as the client of a request to a forward auth service. It discards 1xx
// responses and disconnects when the original client disconnects.
type subrequestClient struct{ downstream }

func (subrequestClient) writeInformational(*http1.Head) error { return nil }
func (subrequestClient) abortRead()                           {}

func (s *forwardAuth) callInternal(x *exchange, fields http1.Fields) (*http1.Head, []byte, error) {
	sub := &exchange{Head: http1.Head{Method: http.MethodGet, Host: x.Host, Fields: fields}, downstream: subrequestClient{x.downstream}, path: s.path, route: s.internalRoute, start: time.Now()}
	sub.conn, sub.client, sub.hostName = x.conn, x.client, x.hostName
	defer sub.releaseReplica()
	resp := sub.proxy()
	if sub.replica == nil {
		return nil, nil, errors.New("no replica responded")
	}
	if resp.Status == http.StatusSwitchingProtocols {
		resp.finish(false)
		return nil, nil, errAuthSwitchedProtocols
	}
	var body []byte
	var err error
	if resp.body != nil {
		body, err = io.ReadAll(io.LimitReader(resp.body, maxAuthResponseBody))
	}
	head := *resp.Head
	head.Fields = slices.Clone(head.Fields) // the connection reuses the slice for its next response
	resp.finish(err == nil)
	return &head, body, err
}

func (s *forwardAuth) callExternal(fields http1.Fields) (*http1.Head, []byte, error) {
	req, err := http.NewRequest(http.MethodGet, s.URL, nil)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range fields {
		req.Header.Add(f.Name, f.Value)
	}
	req.Close = hasConnectionAuth(fields)
	resp, err := s.client.Do(req)
	if err != nil {
		return nil, nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusSwitchingProtocols { // the body is the connection, and the client's timeout no longer applies
		return nil, nil, errAuthSwitchedProtocols
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxAuthResponseBody))
	return responseHead(resp), body, err
}

// copyAuthHeaders copies the configured headers from the auth response to the upstream request.
// Client headers with those names are removed first, so they cannot be spoofed.
func (s *forwardAuth) copyAuthHeaders(authFields http1.Fields, x *exchange) {
	selected := func(name string) bool {
		matched := s.headerPattern != nil && (s.headerPattern.MatchString(name) || s.headerPattern.MatchString(strings.ReplaceAll(name, "_", "-"))) // CGI-style servers treat "_" as "-"
		return matched || slices.ContainsFunc(s.Headers, func(other string) bool { return http1.EqualCGI(name, other) })
	}
	x.Fields.RemoveIf(selected)
	for _, f := range authFields {
		if selected(f.Name) {
			x.Fields = append(x.Fields, f)
		}
	}
}
