package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"net/url"

	"github.com/gitswarm/gitswarm/internal/cli/contexts"
	"github.com/gitswarm/gitswarm/internal/control"
)

// ResolveHost returns the address to use for target. An HTTPS address without a port means port 2380.
// If no CA is pinned and no trusted server responds there, it can also mean the API's domain on port 443.
func ResolveHost(ctx context.Context, target contexts.Context) string {
	base, err := parseRemoteURL(target.Host)
	if given, _ := url.Parse(target.Host); err != nil || target.CA != "" || given.Port() != "" {
		return target.Host
	}
	domain := &url.URL{Scheme: base.Scheme, Host: net.JoinHostPort(base.Hostname(), "443")}
	if servesOnlyOnDomain(ctx, base, domain, nil) {
		return domain.String()
	}
	return target.Host
}

// servesOnlyOnDomain reports whether the API responds at domain but not at base. It sends
// no token, because a stack may have the domain's port. Nil roots are those of the system.
func servesOnlyOnDomain(ctx context.Context, base, domain *url.URL, roots *x509.CertPool) bool {
	client := http.Client{
		Transport: newTLSTransport(&tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots}), Timeout: 2 * dialTimeout,
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	defer client.CloseIdleConnections()
	request := &http.Request{Method: http.MethodHead, URL: base}
	if response, err := client.Do(request.WithContext(ctx)); err == nil { // any status counts, such as that of an authenticating proxy
		response.Body.Close()
		return false
	}
	return publicAuthority(ctx, domain, roots) != ""
}

// publicAuthority returns the CA of the cluster at base, if roots vouch for that server, and
// otherwise "". It sends no token.
func publicAuthority(ctx context.Context, base *url.URL, roots *x509.CertPool) string {
	ctx, cancel := context.WithTimeout(ctx, 2*dialTimeout)
	defer cancel()
	transport := newTLSTransport(&tls.Config{MinVersion: tls.VersionTLS13, RootCAs: roots})
	defer transport.CloseIdleConnections()
	authority, _, _ := askAuthority(ctx, transport, base)
	return string(authority)
}

// PublicHost returns the address of the remote API to give to users, CI jobs and git servers, and
// whether that is the API's domain, which needs no CA pin.
func (c *Client) PublicHost(ctx context.Context) (host string, isDomain bool) {
	var cluster control.Cluster
	_ = c.Get(ctx, "/v1/cluster", nil, &cluster) // without the settings, the defaults apply
	if cluster.APIDomain != "" {
		return cluster.APIDomain, true
	}
	if _, port, err := net.SplitHostPort(cluster.APIListen); err == nil && c.base.Scheme != "https" {
		return "MANAGER:" + port, false
	}
	return c.RemoteAPIHost(), false
}
