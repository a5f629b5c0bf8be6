package api

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"runtime/debug"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/manager/api/access"
	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/idtoken"
	"github.com/gitswarm/gitswarm/manager/api/limits"
	"github.com/gitswarm/gitswarm/manager/api/unixsocket"
	"github.com/gitswarm/gitswarm/manager/login"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/swarm"
)

// Handler returns the handler for the local control socket. Any process that can open the socket
// has the admin role.
func (s *Server) Handler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.serveAs(w, r, access.Caller{Name: unixsocket.Peer(r.Context()), Role: swarm.UserAdmin, Socket: true})
	})
}

func (s *Server) serveAs(w http.ResponseWriter, r *http.Request, caller access.Caller) {
	s.authorize(w, r.WithContext(access.WithCaller(r.Context(), caller)))
}

// UsersHandler returns the handler for remote users. Each request authenticates with a user token
// (`Authorization: Bearer GSUSR-1-…`) or a CI job's ID token. The handler also serves the web UI,
// which accepts the same tokens.
func (s *Server) UsersHandler() http.Handler { return s.usersHandler(s.loginProxy) }

func (s *Server) usersHandler(proxy func() page.Proxy) http.Handler {
	throttle := limits.NewThrottle(s.Log)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		proxy := proxy()
		page.ForUsers(s.authenticating(proxy, throttle), proxy, s.logins, throttle.Note).ServeHTTP(w, r)
	})
}

// authenticating returns a handler that identifies a remote caller before it serves the request.
func (s *Server) authenticating(proxy page.Proxy, throttle *limits.Throttle) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if terms, ok := access.RequirementsFor(s.operationOf(r)); ok && terms.Role == "" {
			s.serveAs(w, r, access.Caller{})
			return
		}
		caller, err := s.authenticate(r, proxy)
		if err == nil {
			ctx, cancel := limits.While(r.Context(), func() bool { _, err := caller.Recheck(s.tokens(), time.Now()); return err == nil })
			defer cancel()
			s.serveAs(w, r.WithContext(ctx), caller)
			return
		}
		remedy := "an admin can create one with `gitswarm user add NAME --role ROLE`"
		var jobErr *idtoken.Error
		switch failed := new(Failure); {
		case errors.As(err, &failed): // the token may be valid, so do not throttle
			failure.Refuse(w, failed)
			return
		case errors.As(err, &jobErr):
			remedy = jobErr.Remedy
		}
		if !throttle.Note(r.Context(), r.RemoteAddr, cmp.Or(errors.Unwrap(err), err)) {
			w.Header().Set("Retry-After", "5")
			failure.Refuse(w, Fail(http.StatusTooManyRequests, "too many requests with invalid tokens", "retry in a few seconds"))
			return
		}
		w.Header().Set("WWW-Authenticate", "Bearer")
		failure.Refuse(w, Fail(http.StatusUnauthorized, err.Error(), remedy))
	})
}

// authenticate identifies the caller from a trusted proxy's header, a login session, a CI job's ID
// token or a user token, in that order.
func (s *Server) authenticate(r *http.Request, proxy page.Proxy) (access.Caller, error) {
	if name := proxy.User(r); name != "" {
		return access.ByName(s.tokens(), name, time.Now())
	}
	bearer, _ := strings.CutPrefix(r.Header.Get("Authorization"), "Bearer ")
	if login.IsSession(bearer) {
		return s.callerOfSession(bearer)
	}
	if idtoken.Is(bearer) {
		return s.authenticateJob(r.Context(), bearer)
	}
	return access.ByToken(s.tokens(), bearer, time.Now())
}

// managersHandler returns the handler for requests that other managers forward. The forwarding
// manager identifies the original caller in a header.
func (s *Server) managersHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		caller, err := access.ReadCaller(r.Header.Get(access.CallerHeader))
		if err == nil {
			caller, err = caller.Recheck(s.tokens(), time.Now())
		}
		if err != nil {
			failure.Refuse(w, Fail(http.StatusUnauthorized, err.Error(), ""))
			return
		}
		caller.Passed = true
		s.serveAs(w, r, caller)
	})
}

// Serve serves the API on the local control socket until ctx is canceled, then closes the listener.
// Canceling ctx also ends open streams.
func (s *Server) Serve(ctx context.Context, listener net.Listener) error {
	return serve(ctx, listener, s.Handler(), s.Log)
}

// ServeUsers serves remote users over TLS until ctx is canceled. The number of concurrent
// connections is limited.
func (s *Server) ServeUsers(ctx context.Context, listener net.Listener, config *tls.Config) error {
	return serve(ctx, tls.NewListener(limits.Listen(listener), config), s.UsersHandler(), s.Log)
}

// ServeManagers serves other managers until ctx is canceled. The listener must return *tls.Conn
// values that have completed the handshake. Connections without a manager certificate are closed.
func (s *Server) ServeManagers(ctx context.Context, listener net.Listener) error {
	return serve(ctx, managersOnly{listener}, s.managersHandler(), s.Log)
}

// managersOnly is a listener that accepts only connections authenticated with a manager
// certificate.
type managersOnly struct{ net.Listener }

func (l managersOnly) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if secure, ok := conn.(*tls.Conn); ok {
			if peer, err := identity.PeerOf(secure.ConnectionState()); err == nil && peer.Role == swarm.RoleManager {
				return plainConn{secure}, nil
			}
		}
		conn.Close()
	}
}

// plainConn wraps a *tls.Conn so that net/http treats it as a plain connection. Otherwise net/http
// would close the connection because it does not know the negotiated ALPN protocol.
type plainConn struct{ halfCloser }

// A halfCloser can end its output and keep reading.
type halfCloser interface {
	net.Conn
	CloseWrite() error
}

// logPanics logs a handler's panic as an error. net/http would report it to the server's ErrorLog, which
// is at debug level.
func logPanics(handler http.Handler, log *slog.Logger) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			cause := recover()
			if cause == nil {
				return
			}
			if err, _ := cause.(error); !errors.Is(err, http.ErrAbortHandler) {
				log.Error("request handler panicked", "path", r.URL.Path, "cause", cause, "trace", string(debug.Stack()))
			}
			panic(http.ErrAbortHandler)
		}()
		handler.ServeHTTP(w, r)
	})
}

// serve runs an HTTP server on listener until ctx is canceled.
func serve(ctx context.Context, listener net.Listener, handler http.Handler, log *slog.Logger) error {
	server := &http.Server{
		Handler:           logPanics(handler, log),
		ReadHeaderTimeout: headerTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		BaseContext:       func(net.Listener) context.Context { return ctx },
		ConnContext:       unixsocket.WithPeer,
		ErrorLog:          slog.NewLogLogger(log.Handler(), slog.LevelDebug), // mostly TLS handshake errors caused by port scanners
	}
	shutdown := func() {
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), shutdownGrace)
		defer cancel()
		if server.Shutdown(grace) != nil {
			server.Close()
		}
	}
	stop := context.AfterFunc(ctx, shutdown)
	defer func() {
		if stop() { // the listener closed before ctx was canceled; close the remaining connections
			shutdown()
		}
	}()

	err := server.Serve(listener)
	if ctx.Err() == nil && !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, identity.ErrPortEnded) {
		return fmt.Errorf("serve control API on %s: %w", listener.Addr(), err)
	}
	return nil
}
