package traefik

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/traefik/traefik/v3/pkg/config/dynamic"
	"github.com/traefik/traefik/v3/pkg/middlewares/addprefix"
	"github.com/traefik/traefik/v3/pkg/middlewares/headers"
	"github.com/traefik/traefik/v3/pkg/middlewares/redirect"
	"github.com/traefik/traefik/v3/pkg/middlewares/stripprefix"
	"github.com/traefik/traefik/v3/pkg/middlewares/stripprefixregex"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// exchange records the response that a client received and the request that the replica saw.
type exchange struct {
	Status         int
	Location       string
	UpstreamURI    string // path and query
	RequestHeader  http.Header
	ResponseHeader http.Header
}

// replica is the upstream of every service. It records the last request.
type replica struct{ last *http.Request }

func (r *replica) ServeHTTP(w http.ResponseWriter, req *http.Request) {
	r.last = req.Clone(context.Background())
	w.Header().Set("Server", "app")
	w.Header().Set("X-Powered-By", "app")
	w.Header().Set("Content-Type", "text/html")
	_, _ = io.WriteString(w, "<p>hello</p>")
}

// exchange combines the client's and the replica's observations, dropping proxy-specific headers.
func (r *replica) exchange(status int, header http.Header, secure bool) exchange {
	a := exchange{Status: status, Location: header.Get("Location")}
	if r.last != nil {
		a.UpstreamURI, a.RequestHeader, a.ResponseHeader = r.last.URL.RequestURI(), r.last.Header.Clone(), header.Clone()
		if prefixes := a.RequestHeader["X-Forwarded-Prefix"]; len(prefixes) > 1 { // gitswarm joins them into one path
			a.RequestHeader.Set("X-Forwarded-Prefix", strings.ReplaceAll(strings.Join(prefixes, ""), "//", "/"))
		}
	}
	for _, name := range []string{"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Port", "X-Forwarded-Server", "X-Real-Ip", "User-Agent", "Accept-Encoding", "Connection", "Content-Length"} {
		a.RequestHeader.Del(name)
	}
	for _, name := range []string{"Date", "Content-Length", "Connection", "Feature-Policy"} { // only Traefik 2 sends Feature-Policy
		a.ResponseHeader.Del(name)
	}
	if a.ResponseHeader.Get("Access-Control-Allow-Origin") == "" { // browsers ignore the other CORS headers without it
		maps.DeleteFunc(a.ResponseHeader, func(name string, _ []string) bool { return strings.HasPrefix(name, "Access-Control-") })
	}
	if !secure {
		a.ResponseHeader.Del("Strict-Transport-Security") // browsers honor HSTS only over HTTPS
	}
	return a
}

// routerUnderTest is a running gitswarm router.
type routerUnderTest struct {
	replica
	server   *router.Server
	client   *http.Client
	addr     string
	replicas string
}

func newRouterUnderTest(t *testing.T) *routerUnderTest {
	m := &routerUnderTest{server: router.NewServer(), client: &http.Client{CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}}
	m.client.Transport = &http.Transport{DisableCompression: true}
	replicas := httptest.NewServer(&m.replica)
	t.Cleanup(replicas.Close)
	m.replicas = replicas.Listener.Addr().String()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	file, err := listener.(*net.TCPListener).File()
	if err != nil {
		t.Fatal(err)
	}
	m.addr = listener.Addr().String()
	if err := m.server.Serve(nil, map[string]*os.File{"http " + m.addr: file}, nil); err != nil {
		t.Fatal(err)
	}
	return m
}

// canCompare reports whether the responses for route can be compared. Traefik's access control and
// path replacement middlewares are excluded because they would import all of Traefik.
func canCompare(route swarm.Route) bool {
	return len(guardsOf(route)) == 0 && !slices.ContainsFunc(route.Steps, func(s swarm.RouteStep) bool { return s.Path != nil && s.Path.Replace != "" })
}

// serve loads a stack's routes into the router.
func (m *routerUnderTest) serve(t *testing.T, all []gitswarmRoute) {
	table := router.Table{Settings: &router.Settings{Trusted: []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}}}
	for _, each := range all {
		if !canCompare(each.Route) {
			continue
		}
		route, id := each.Route, swarm.NewServiceID("shop", each.service)
		route.Check, route.Sticky = nil, nil
		if route.Scheme != swarm.SchemeNone {
			route.Port, route.Scheme = 80, ""
		}
		table.Routes = append(table.Routes, router.Entry{Stack: "shop", Service: id, Route: route})
		if !slices.ContainsFunc(table.Targets, func(t router.Target) bool { return t.Service == id }) {
			table.Targets = append(table.Targets, router.Target{Service: id, Port: 80, Replicas: map[swarm.TaskID]string{"one": m.replicas}})
		}
	}
	text, err := codec.Encode(table)
	if err == nil {
		err = m.server.Serve(text, nil, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
}

func (m *routerUnderTest) roundTrip(t *testing.T, template *http.Request, secure bool) exchange {
	request, err := http.NewRequestWithContext(t.Context(), template.Method, "http://"+m.addr+template.URL.RequestURI(), nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Host, request.Header, m.last = template.Host, forwardedHeaders(template, secure), nil
	got, err := m.client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	_, _ = io.Copy(io.Discard, got.Body)
	_ = got.Body.Close()
	return m.exchange(got.StatusCode, got.Header, secure)
}

// forwardedHeaders returns request's headers as a Traefik entry point would forward them.
func forwardedHeaders(request *http.Request, secure bool) http.Header {
	header := request.Header.Clone()
	header.Set("X-Forwarded-For", "192.0.2.7")
	header.Set("X-Forwarded-Proto", map[bool]string{false: "http", true: "https"}[secure])
	return header
}

// chain wraps next in Traefik's implementations of the named middlewares. It skips those that
// affect neither a small request nor its response.
func chain(from *dynamic.HTTPConfiguration, names []string, next http.Handler) (http.Handler, error) {
	for _, name := range slices.Backward(names) {
		m, ctx := from.Middlewares[local(name)], context.Background()
		var err error
		switch {
		case m.Chain != nil:
			next, err = chain(from, m.Chain.Middlewares, next)
		case m.AddPrefix != nil:
			next, err = addprefix.New(ctx, next, *m.AddPrefix, name)
		case m.StripPrefix != nil:
			next, err = stripprefix.New(ctx, next, *m.StripPrefix, name)
		case m.StripPrefixRegex != nil:
			next, err = stripprefixregex.New(ctx, next, *m.StripPrefixRegex, name)
		case m.Headers != nil:
			next, err = withHeaders(ctx, next, *m.Headers, name)
		case m.RedirectScheme != nil:
			next, err = redirect.NewRedirectScheme(ctx, next, *m.RedirectScheme, name)
		case m.RedirectRegex != nil:
			next, err = redirect.NewRedirectRegex(ctx, next, *m.RedirectRegex, name)
		}
		if err != nil {
			return nil, err
		}
	}
	return next, nil
}

// withHeaders applies the headers middleware, emulating Traefik 2 for options that Traefik 3
// ignores. AllowedHosts is dropped: Traefik compares it with the raw Host header, including the
// port, and the rule already matches the same hosts.
func withHeaders(ctx context.Context, next http.Handler, config dynamic.Headers, name string) (http.Handler, error) {
	config.AllowedHosts = nil
	if !config.HasSecureHeadersDefined() && !config.HasCustomHeadersDefined() && !config.HasCorsHeadersDefined() {
		return next, nil
	}
	handler, err := headers.New(ctx, next, config, name)
	if err != nil || config.SSLRedirect == nil || !*config.SSLRedirect {
		return handler, err
	}
	toHTTPS, err := redirect.NewRedirectScheme(ctx, next, dynamic.RedirectScheme{Scheme: "https", Permanent: true}, name)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.TLS == nil {
			toHTTPS.ServeHTTP(w, r)
		} else {
			handler.ServeHTTP(w, r)
		}
	}), err
}

func (o traefikRouter) roundTrip(template *http.Request, secure bool) (exchange, error) {
	var upstream replica
	var next http.Handler = &upstream
	if len(o.services) == 0 {
		next = http.NotFoundHandler()
	}
	handler, err := chain(o.from, o.middlewares, next)
	if err != nil {
		return exchange{}, err
	}
	request := template.Clone(context.Background())
	request.Header = forwardedHeaders(template, secure)
	if secure {
		request.TLS = &tls.ConnectionState{ServerName: template.Host}
	}
	recorder := httptest.NewRecorder()
	handler.ServeHTTP(recorder, request)
	return upstream.exchange(recorder.Code, recorder.Result().Header, secure), nil
}

// diffExchanges describes the differences between two exchanges.
func diffExchanges(actual, expected exchange) (diffs []string) {
	a, b := reflect.ValueOf(actual), reflect.ValueOf(expected)
	for i := range a.NumField() {
		name := a.Type().Field(i).Name
		if header, ok := a.Field(i).Interface().(http.Header); ok {
			diffs = append(diffs, diffHeaders(name, header, b.Field(i).Interface().(http.Header))...)
		} else if a.Field(i).Interface() != b.Field(i).Interface() {
			diffs = append(diffs, fmt.Sprintf("%s %v, want %v", name, a.Field(i), b.Field(i)))
		}
	}
	return diffs
}

func diffHeaders(field string, actual, expected http.Header) (diffs []string) {
	for name := range expected {
		if strings.Join(actual[name], ",") != strings.Join(expected[name], ",") {
			diffs = append(diffs, fmt.Sprintf("%s %s: %q, want %q", field, name, actual[name], expected[name]))
		}
	}
	for name := range actual {
		if expected[name] == nil {
			diffs = append(diffs, fmt.Sprintf("%s %s: %q, want none", field, name, actual[name]))
		}
	}
	slices.Sort(diffs)
	return diffs
}
