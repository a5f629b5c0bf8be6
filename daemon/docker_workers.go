package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/api/limits"
	"github.com/gitswarm/gitswarm/swarm"
)

// serviceHeader names the service whose container sent a Docker API request that a worker forwards.
const serviceHeader = "Gitswarm-Service"

// dockerTransport returns the transport over which a worker forwards Docker API requests to any
// manager.
func (d *daemon) dockerTransport() *http.Transport {
	return &http.Transport{
		IdleConnTimeout: 30 * time.Second, ResponseHeaderTimeout: time.Minute, DisableCompression: true,
		DialContext: func(ctx context.Context, _, _ string) (conn net.Conn, err error) {
			now, _ := d.membership()
			if now.self == nil {
				return nil, errors.New("this node is not in a cluster")
			}
			err = d.askManagers(now, func(address string) (err error) {
				ctx, cancel := context.WithTimeout(ctx, askTime)
				defer cancel()
				conn, err = now.self.Dial(ctx, address, identity.ProtocolDocker)
				return err
			})
			return conn, err
		},
	}
}

// forwardDocker returns a handler that forwards the requests of a service's containers.
func (d *daemon) forwardDocker(transport http.RoundTripper, service swarm.ServiceID) http.Handler {
	return &httputil.ReverseProxy{
		Transport: transport, FlushInterval: -1, ErrorLog: slog.NewLogLogger(d.config.Log.Handler(), slog.LevelDebug),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.Out.URL.Scheme, r.Out.URL.Host = "http", "manager"
			r.Out.Header = http.Header{serviceHeader: {string(service)}}
		},
		ErrorHandler: func(w http.ResponseWriter, _ *http.Request, _ error) {
			http.Error(w, "this worker cannot reach a manager", http.StatusServiceUnavailable)
		},
	}
}

// serveWorkers serves the Docker API requests that workers forward. A worker may speak only for the
// services that are assigned to it.
func (m *runningManager) serveWorkers(ctx context.Context, listener net.Listener) error {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		from, _ := r.Context().Value(http.LocalAddrContextKey).(relayAddr)
		service, view := swarm.ServiceID(r.Header.Get(serviceHeader)), m.Store.View()
		runs := func(task swarm.Task) bool { return task.Service == service && task.Status.State.Live() }
		if view.Removed(from.node) || !slices.ContainsFunc(view.TasksOn(from.node), runs) {
			http.Error(w, "the service has no task on this node", http.StatusForbidden)
			return
		}
		m.dockerServer.ForService(service).ServeHTTP(w, r)
	})
	return api.ServeLocal(ctx, limits.Listen(nodeListener{listener}), handler, m.config.Log)
}

// nodeListener accepts only TLS connections that are authenticated with a node's certificate.
type nodeListener struct{ net.Listener }

// Accept implements net.Listener.
func (l nodeListener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if secure, ok := conn.(*tls.Conn); ok {
			if peer, err := identity.PeerOf(secure.ConnectionState()); err == nil {
				return relayedConn{conn, relayAddr{Addr: conn.LocalAddr(), node: peer.Node}}, nil
			}
		}
		conn.Close()
	}
}
