package runtime

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/containerd/containerd/v2/core/remotes"
	"github.com/containerd/containerd/v2/core/remotes/docker"
	ocispec "github.com/opencontainers/image-spec/specs-go/v1"

	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	dialTimeout   = 10 * time.Second
	headerTimeout = 30 * time.Second
)

// resolver talks to an image's registry as access says: with TLS, but on
// loopback and where access asks for none. Other hosts, to which the registry
// may redirect, get no credential of it. An image whose registry has a mirror is pulled
// from there.
func (s *imageStore) resolver(access swarm.RegistryAccess, image string) (remotes.Resolver, error) {
	pulled, access := access.Pulled(image)
	transport := &http.Transport{
		Proxy:                 http.ProxyFromEnvironment,
		DialContext:           (&net.Dialer{Timeout: dialTimeout}).DialContext,
		TLSHandshakeTimeout:   dialTimeout,
		ResponseHeaderTimeout: headerTimeout,
		IdleConnTimeout:       dialTimeout,
		ForceAttemptHTTP2:     true,
	}
	if len(access.Authority) > 0 {
		roots, err := x509.SystemCertPool()
		if err != nil {
			roots = x509.NewCertPool() // a machine without any
		}
		if !roots.AppendCertsFromPEM(access.Authority) {
			return nil, errors.New("the registry's stored CA is not a PEM certificate: set it again with `gitswarm registry set`")
		}
		transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	}

	own := swarm.RegistryOf(pulled)
	httpClient := &http.Client{Transport: &tokenRenewal{inner: &retryafter.Transport{Inner: transport, Hosts: &s.busy}}}
	credentials := func(host string) (user, password string, err error) {
		switch {
		case swarm.RegistryHost(host) != own:
			return s.credentials(host)
		case access.Password != "":
			login := s.renewLogin(own, access)
			return login.Username, login.Password, nil
		}
		repository, _, _ := strings.Cut(pulled, "@")
		return s.credentials(repository)
	}
	plain := func(host string) (bool, error) {
		if access.PlainHTTP && swarm.RegistryHost(host) == own {
			return true, nil
		}
		return docker.MatchLocalhost(host)
	}
	authorizer := docker.NewDockerAuthorizer(docker.WithAuthClient(httpClient), docker.WithAuthCreds(credentials))
	resolver := docker.NewResolver(docker.ResolverOptions{
		Hosts: docker.ConfigureDefaultRegistries(
			docker.WithClient(httpClient), docker.WithAuthorizer(authorizer), docker.WithPlainHTTP(plain)),
	})
	return renaming{Resolver: resolver, pulled: pulled}, nil
}

// rateLimited reports whether a pull has met the registry's rate limit.
func rateLimited(err error) bool {
	_, busy := errors.AsType[*retryafter.BusyError](err)
	return busy || err != nil && strings.Contains(err.Error(), http.StatusText(http.StatusTooManyRequests))
}

// renaming is the Resolver of one image, which it asks for by another name.
type renaming struct {
	remotes.Resolver
	pulled string
}

// Resolve keeps the image's own name, by which containers find it.
func (r renaming) Resolve(ctx context.Context, image string) (string, ocispec.Descriptor, error) {
	_, found, err := r.Resolver.Resolve(ctx, r.pulled)
	return image, found, err
}

// Fetcher reads what the image consists of.
func (r renaming) Fetcher(ctx context.Context, _ string) (remotes.Fetcher, error) {
	return r.Resolver.Fetcher(ctx, r.pulled)
}
