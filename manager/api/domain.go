package api

import (
	"context"
	"net"
	"net/http"
	"net/netip"
	"slices"

	"github.com/gitswarm/gitswarm/manager/api/failure"
	"github.com/gitswarm/gitswarm/manager/api/limits"
	"github.com/gitswarm/gitswarm/manager/page"
	"github.com/gitswarm/gitswarm/swarm"
)

// ServeDomain serves the users' requests that the nodes' reverse proxies forward from the API's
// domain, until ctx is canceled. The listener's connections must have completed their TLS handshake.
func (s *Server) ServeDomain(ctx context.Context, listener net.Listener) error {
	return serve(ctx, limits.Listen(listener), s.domainHandler(), s.Log)
}

func (s *Server) domainHandler() http.Handler {
	// The reverse proxy does not authenticate itself, so the client address that it reports is good
	// enough for throttling, but not for recognizing an authenticating proxy.
	users := s.usersHandler(func() page.Proxy { return page.Proxy{} })
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.cluster().Settings.API.Domain == "" {
			w.Header().Set("Connection", "close")
			failure.Refuse(w, Fail(http.StatusNotFound, "the API has no domain", "run `gitswarm cluster set --api-domain DOMAIN`"))
			return
		}
		if client, err := netip.ParseAddr(r.Header.Get("X-Real-Ip")); err == nil && s.isNode(r.RemoteAddr) {
			r = r.WithContext(r.Context())
			r.RemoteAddr = netip.AddrPortFrom(client, 0).String()
		}
		users.ServeHTTP(w, r)
	})
}

// isNode reports whether remote, a host:port, is on one of the cluster's nodes.
func (s *Server) isNode(remote string) bool {
	host, _, err := net.SplitHostPort(remote)
	return err == nil && slices.ContainsFunc(s.View().Nodes(), func(node swarm.Node) bool {
		advertised, _, _ := net.SplitHostPort(node.Description.Address)
		return host == advertised || host == node.Description.DataPath
	})
}
