package registry

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"
	"time"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/gitswarm/gitswarm/internal/util/dockerconfig"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/swarm"
)

// Access tells how the cluster reaches a registry, by its swarm.RegistryHost. It is zero for one
// that nobody has said anything of.
type Access func(ctx context.Context, host string) (swarm.RegistryAccess, error)

// connection is the one client of a registry: it keeps tokens.
type connection struct {
	access swarm.RegistryAccess
	puller *remote.Puller
	close  func()
}

// disconnect drops the client of a registry, and with it the tokens that it has cached.
func (c *Client) disconnect(host string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if old := c.connections[host]; old != nil {
		old.close()
		delete(c.connections, host)
	}
}

func (c *Client) connected(host string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.connections[host] != nil
}

// rejectsToken reports whether err may be the response to an expired token. The library only
// renews one after a 401 with a challenge; Amazon's public registry responds with 400.
func rejectsToken(err error) bool {
	status, ok := errors.AsType[*transport.Error](err)
	return ok && slices.Contains([]int{http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden}, status.StatusCode)
}

// access is the cluster's way to a repository's registry. A credential that it has none of
// may be in the credentials file.
func (c *Client) access(ctx context.Context, repository name.Repository) (swarm.RegistryAccess, error) {
	host := repository.RegistryStr()
	var access swarm.RegistryAccess
	if c.known != nil {
		var err error
		if access, err = c.known(ctx, swarm.RegistryHost(host)); err != nil {
			return access, fmt.Errorf("read the credential for %s: %w", host, err)
		}
	}
	found := dockerconfig.Credential{Username: access.Username, Password: access.Password}
	if found.Password != "" {
		found = c.credentials.current().Renew(ctx, host, found)
	} else {
		found = c.credentials.find(ctx, repository.Name())
	}
	access.Username, access.Password = found.Username, found.Password
	return access, nil
}

// connect makes a client of a registry. Where the registry has an authority of
// its own, its connections are its own as well.
func (c *Client) connect(host string, access swarm.RegistryAccess) (*connection, error) {
	inner, closing := c.inner, func() {}
	if len(access.Authority) > 0 {
		trusting, err := trust(access.Authority)
		if err != nil {
			return nil, fmt.Errorf("connect to registry %s: %w", host, err)
		}
		inner, closing = &retryafter.Transport{Inner: trusting}, trusting.CloseIdleConnections
	}
	puller, err := remote.NewPuller(
		remote.WithTransport(aliasing{&guard{registry: host, inner: inner}}),
		remote.WithAuthFromKeychain(keychain{swarm.RegistryHost(host), access}),
		remote.WithUserAgent("gitswarm"),
		remote.WithRetryBackoff(remote.Backoff{Duration: 200 * time.Millisecond, Factor: 3, Steps: 2}),
	)
	if err != nil {
		return nil, fmt.Errorf("connect to registry %s: %w", host, err)
	}
	return &connection{access, puller, closing}, nil
}

// trust is a transport that believes an authority beside the machine's.
func trust(authority []byte) (*http.Transport, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool() // a machine without any
	}
	if !roots.AppendCertsFromPEM(authority) {
		return nil, errors.New("invalid CA certificate: expected PEM (-----BEGIN CERTIFICATE-----)")
	}
	transport := newTransport()
	transport.TLSClientConfig = &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}
	return transport, nil
}

func newTransport() *http.Transport {
	return &http.Transport{
		Proxy:                  http.ProxyFromEnvironment,
		DialContext:            (&net.Dialer{Timeout: 10 * time.Second}).DialContext,
		TLSHandshakeTimeout:    10 * time.Second,
		ResponseHeaderTimeout:  15 * time.Second,
		IdleConnTimeout:        60 * time.Second,
		MaxIdleConnsPerHost:    4,
		MaxResponseHeaderBytes: 256 << 10,
		ForceAttemptHTTP2:      true,
	}
}

// keychain gives one registry its credential, and no other anything.
type keychain struct {
	key    string
	access swarm.RegistryAccess
}

// Resolve makes it a keychain of the registry library.
func (k keychain) Resolve(target authn.Resource) (authn.Authenticator, error) {
	if k.access.Password == "" || swarm.RegistryHost(target.RegistryStr()) != k.key {
		return authn.Anonymous, nil
	}
	if k.access.Username == "" {
		return authn.FromConfig(authn.AuthConfig{IdentityToken: k.access.Password}), nil
	}
	return authn.FromConfig(authn.AuthConfig{Username: k.access.Username, Password: k.access.Password}), nil
}

// Check asks a registry whether it takes a credential. Errors: ErrUnauthorized,
// ErrUnreachable, ErrUntrusted.
func (c *Client) Check(ctx context.Context, host string, access swarm.RegistryAccess) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	err := c.check(ctx, host, access)
	if err == nil {
		return nil
	}
	ref, invalid := parse(swarm.RegistryHost(host) + "/check")
	if invalid != nil {
		return invalid
	}
	var status *transport.Error
	if errors.As(err, &status) && (status.StatusCode == http.StatusUnauthorized || status.StatusCode == http.StatusForbidden) {
		return fmt.Errorf("%w: %s rejected the user name and password; many registries require a token instead of the password", ErrUnauthorized, host)
	}
	return explain(ref, err)
}

func (c *Client) check(ctx context.Context, host string, access swarm.RegistryAccess) error {
	if swarm.RegistryHost(host) == swarm.DockerHub {
		host = hubIndex
	}
	var options []name.Option
	if access.PlainHTTP || c.plainHTTP(host) {
		options = append(options, name.Insecure)
	}
	target, err := name.NewRegistry(host, options...)
	if err != nil {
		return fmt.Errorf("invalid registry %q: expected a host, such as ghcr.io or registry.example.org:5000", host)
	}
	var inner http.RoundTripper = c.inner
	if len(access.Authority) > 0 {
		trusting, err := trust(access.Authority)
		if err != nil {
			return err
		}
		defer trusting.CloseIdleConnections()
		inner = trusting
	}
	credential, err := keychain{swarm.RegistryHost(host), access}.Resolve(target)
	if err != nil {
		return err
	}
	through, err := transport.NewWithContext(ctx, target, credential, aliasing{&guard{registry: target.RegistryStr(), inner: inner}}, nil)
	if err != nil {
		return err
	}

	request, err := http.NewRequestWithContext(ctx, http.MethodGet, target.Scheme()+"://"+target.RegistryStr()+"/v2/", nil)
	if err != nil {
		return err
	}
	response, err := through.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	return transport.CheckError(response, http.StatusOK)
}
