package main

import (
	"context"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"strings"

	"github.com/danielgtaylor/huma/v2"
	"github.com/rogpeppe/go-internal/testscript"

	"github.com/gitswarm/gitswarm/manager/api/failure"
)

// older has the script ask a manager behind which the leader runs the build
// before this one, which knows neither peers nor the word of them in a query,
// and cannot search logs.
func older(ts *testscript.TestScript, _ bool, _ []string) {
	world := ts.Value("world").(*world)
	socket := ts.MkAbs("older.sock")
	listener, err := net.Listen("unix", socket)
	ts.Check(err)

	behind := world.proxy()
	server := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case strings.HasSuffix(r.URL.Path, "/peers"):
			http.NotFound(w, r)
		case r.URL.Query().Has("peers"):
			http.Error(w, "unknown query parameter", http.StatusUnprocessableEntity)
		case r.URL.Query().Has("grep"), r.URL.Query().Has("until"):
			failure.Refuse(w, &failure.Failure{
				Status: http.StatusUnprocessableEntity, Errors: []*huma.ErrorDetail{{Message: "unknown query parameter", Location: "query.grep"}},
			})
		case r.URL.Path == "/v1/status" && r.URL.Query().Has("stack"):
			failure.Refuse(w, &failure.Failure{
				Status: http.StatusUnprocessableEntity, Errors: []*huma.ErrorDetail{{Message: "unknown query parameter", Location: "query.stack"}},
			})
		case strings.Contains(r.URL.Query().Get("target"), ","):
			http.NotFound(w, r)
		default:
			behind.ServeHTTP(w, r)
		}
	})}
	go func() { _ = server.Serve(listener) }() // until it is closed
	ts.Defer(func() { server.Close() })
	ts.Setenv("GITSWARM_HOST", "unix://"+socket)
}

// proxy returns a handler that forwards requests to the world's socket.
func (w *world) proxy() http.Handler {
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "http", Host: "gitswarm"})
	proxy.Transport = &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", strings.TrimPrefix(w.host, "unix://"))
	}}
	return proxy
}
