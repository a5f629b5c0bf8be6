package cli

import (
	"context"
	"crypto/tls"
	"net"
	"net/url"

	"github.com/gitswarm/gitswarm/internal/contexts"
	"github.com/gitswarm/gitswarm/manager/api"
)

// ResolveHost returns the address to use for target. An HTTPS address with neither a port nor a
// pinned CA means port 443 if the API is served there, as on its domain, and otherwise port 2380.
func ResolveHost(ctx context.Context, target contexts.Context) string {
	base, err := parseRemoteURL(target.Host)
	if given, _ := url.Parse(target.Host); err != nil || target.CA != "" || given.Port() != "" {
		return target.Host
	}
	domain := &url.URL{Scheme: base.Scheme, Host: net.JoinHostPort(base.Hostname(), "443")}
	if publicAuthority(ctx, domain) == "" { // a stack may have that port, and must not get the token
		return target.Host
	}
	return domain.String()
}

// publicAuthority returns the CA of the cluster at base, if the system's roots vouch for that
// server, and otherwise "". It sends no token.
func publicAuthority(ctx context.Context, base *url.URL) string {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	transport := newTLSTransport(&tls.Config{MinVersion: tls.VersionTLS13})
	defer transport.CloseIdleConnections()
	roots, _, _ := askAuthority(ctx, transport, base)
	return string(roots)
}

// PublicHost returns the address of the remote API to give to users, CI jobs and git servers, and
// whether that is the API's domain, which needs no CA pin.
func (c *Client) PublicHost(ctx context.Context) (host string, isDomain bool) {
	var cluster api.Cluster
	_ = c.Get(ctx, "/v1/cluster", nil, &cluster) // without the settings, the defaults apply
	if cluster.APIDomain != "" {
		return cluster.APIDomain, true
	}
	if _, port, err := net.SplitHostPort(cluster.APIListen); err == nil && c.base.Scheme != "https" {
		return "MANAGER:" + port, false
	}
	return c.RemoteAPIHost(), false
}
