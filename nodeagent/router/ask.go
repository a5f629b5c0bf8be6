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

	"github.com/gitswarm/gitswarm/internal/http1"
	"github.com/gitswarm/gitswarm/swarm"
)

// ask lets another service decide about requests.
type ask struct {
	onlyBefore
	swarm.AskStep
	compiled *regexp.Regexp

	inside *route       // to a service of the cluster
	path   string       // there, with its query
	client *http.Client // for other services
}

const (
	askTimeout = 30 * time.Second
	mostAsked  = 1 << 20 // bytes of an answer that is passed on
)

func (s *Server) newAsk(r *route, each *swarm.AskStep) (step, error) {
	a := &ask{AskStep: *each}
	if a.Pattern != "" {
		pattern, err := regexp.Compile(a.Pattern)
		if err != nil {
			return nil, err
		}
		a.compiled = pattern
	}
	at, err := url.Parse(each.URL)
	if err != nil {
		return nil, err
	}
	if service, ours := r.Asked[at.Hostname()]; ours {
		return a, s.askInside(r, a, service, at)
	}
	dialer := net.Dialer{Timeout: askTimeout, Resolver: &net.Resolver{PreferGo: true, Dial: s.dialResolver}, Control: s.keepOut}
	if r.GuardHost {
		dialer.Control = s.guardHost
	}
	a.client = &http.Client{
		Timeout:       askTimeout,
		Transport:     &http.Transport{DialContext: dialer.DialContext, MaxIdleConnsPerHost: 64, IdleConnTimeout: longestIdle, DisableCompression: true, TLSClientConfig: &tls.Config{RootCAs: s.roots}},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return a, nil
}

// askInside has the service asked like that of any route: by replicas that are there.
func (s *Server) askInside(r *route, a *ask, service swarm.ServiceID, at *url.URL) error {
	port, scheme := uint64(80), swarm.SchemeHTTP
	if at.Scheme == "https" {
		port, scheme = 443, swarm.SchemeHTTPS
	}
	if at.Port() != "" {
		var err error
		if port, err = strconv.ParseUint(at.Port(), 10, 16); err != nil {
			return err
		}
	}
	a.inside = &route{Route: swarm.Route{Timeout: askTimeout}, protocol: scheme, pool: s.pool(targetKey{Service: service, Port: uint16(port)})}
	a.path = at.RequestURI()
	r.askedOf = append(r.askedOf, a.inside.pool)
	return nil
}

// keepOut refuses connections to services of the machine itself, or of its own links: who
// writes a route is not meant to reach them.
func (s *Server) keepOut(_, address string, _ syscall.RawConn) error {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return err
	}
	if ip := at.Addr().Unmap(); !s.asksMachine && (ip.IsLoopback() || ip.IsLinkLocalUnicast() || ip.IsUnspecified() || ip.IsMulticast()) {
		return fmt.Errorf("%s is an address of the machine itself", ip)
	}
	return nil
}

// secondResolver is whom Go asks if the first is silent, where it can read no resolv.conf.
const secondResolver = "[::1]:53"

// dialResolver connects to a name server of the table: this process reads no files.
func (s *Server) dialResolver(ctx context.Context, network, address string) (net.Conn, error) {
	var dialer net.Dialer
	err := errors.New("no name server is known")
	servers := s.now.Load().Resolvers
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

func (s *ask) before(x *exchange) *answer {
	fields := s.fieldsFor(x)
	var said *http1.Head
	var text []byte
	var err error
	if s.inside != nil {
		said, text, err = s.askReplica(x, fields)
	} else {
		said, text, err = s.askOutside(fields)
	}
	if err != nil {
		return page(500, "The service that decides about requests did not answer.")
	}
	if said.Status >= 200 && said.Status < 300 {
		s.passOn(said.Fields, x)
		return nil
	}
	said.Length = int64(len(text))
	return &answer{Head: said, body: bytes.NewReader(text)} // a page to log in, as a rule
}

// fieldsFor is what the other service hears about a request.
func (s *ask) fieldsFor(x *exchange) (fields http1.Fields) {
	for _, f := range x.Fields {
		if len(s.Request) == 0 || isForwarded(f.Name) || slices.ContainsFunc(s.Request, func(name string) bool { return http1.Same(name, f.Name) }) {
			fields = append(fields, f)
		}
	}
	fields.Add("X-Forwarded-Method", x.Method)
	fields.Add("X-Forwarded-Uri", x.path+x.query)
	return fields
}

// quiet is a client that only wants to know, and leaves with the one that asks.
type quiet struct{ asker }

func (quiet) tell(*http1.Head) error { return nil }
func (quiet) interrupt()             {}

func (s *ask) askReplica(x *exchange, fields http1.Fields) (*http1.Head, []byte, error) {
	to := &exchange{Head: http1.Head{Method: http.MethodGet, Host: x.Host, Fields: fields}, from: quiet{x.from}, path: s.path, route: s.inside, began: time.Now()}
	defer to.done()
	a := to.forward()
	if to.replica == nil {
		return nil, nil, errors.New("no replica answered")
	}
	var text []byte
	var err error
	if a.body != nil {
		text, err = io.ReadAll(io.LimitReader(a.body, mostAsked))
	}
	said := *a.Head
	said.Fields = slices.Clone(said.Fields) // the connection's next answer takes their place
	a.end(err == nil)
	return &said, text, err
}

func (s *ask) askOutside(fields http1.Fields) (*http1.Head, []byte, error) {
	q, err := http.NewRequest(http.MethodGet, s.URL, nil)
	if err != nil {
		return nil, nil, err
	}
	for _, f := range fields {
		q.Header.Add(f.Name, f.Value)
	}
	said, err := s.client.Do(q)
	if err != nil {
		return nil, nil, err
	}
	defer said.Body.Close()
	text, err := io.ReadAll(io.LimitReader(said.Body, mostAsked))
	return headOf(said), text, err
}

// passOn gives the replica what the other service says of the client. What the client says
// in its place does not count.
func (s *ask) passOn(said http1.Fields, x *exchange) {
	wanted := func(name string) bool {
		fits := s.compiled != nil && (s.compiled.MatchString(name) || s.compiled.MatchString(strings.ReplaceAll(name, "_", "-"))) // as http1.Alike
		return fits || slices.ContainsFunc(s.Headers, func(other string) bool { return http1.Alike(name, other) })
	}
	x.Fields.RemoveIf(wanted)
	for _, f := range said {
		if wanted(f.Name) {
			x.Fields = append(x.Fields, f)
		}
	}
}
