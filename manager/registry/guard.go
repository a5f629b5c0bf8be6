package registry

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"

	"golang.org/x/net/publicsuffix"

	"github.com/gitswarm/gitswarm/internal/util/netutil/dialguard"
)

// maxAnswer bounds what one answer may hold: manifests are limited to 4 MiB by
// the distribution specification, configurations are seldom over 100 KiB.
const maxAnswer = 8 << 20

// maxTagList bounds one page of tags. Google's registries may ignore the page size, and describe every
// manifest of the repository in a few hundred bytes.
const maxTagList = 64 << 20

var (
	errForeign  = errors.New("the registry refers to another host")
	errInward   = errors.New("a public registry may not redirect to a private address")
	errTooLarge = errors.New("the registry's response is too large")
)

// guard stands between the registry library and the network, once per registry.
type guard struct {
	registry string // "host[:port]"
	inner    http.RoundTripper

	tokens atomic.Pointer[url.URL] // the token service that the registry named over TLS
}

// RoundTrip lets a request pass that goes to the registry, to its token service,
// or without credentials to where the registry redirects.
func (g *guard) RoundTrip(request *http.Request) (*http.Response, error) {
	if err := g.check(request); err != nil {
		return nil, err
	}
	response, err := g.inner.RoundTrip(request)
	if err != nil {
		return nil, err
	}
	g.noteTokenService(response)
	body := &bounded{ReadCloser: response.Body, left: maxAnswer}
	if strings.HasSuffix(origin(request).URL.Path, "/tags/list") {
		body.left = maxTagList
	}
	response.Body = body
	return response, nil
}

func (g *guard) check(request *http.Request) error {
	target := request.URL
	if target.Host == g.registry {
		return nil
	}
	if err := g.checkAddress(request.Context(), target); err != nil {
		return err
	}
	reads := request.Method == http.MethodGet || request.Method == http.MethodHead
	if request.Header.Get("Authorization") != "" || !reads {
		if named := g.tokens.Load(); named != nil && named.Host == target.Host {
			return g.checkRedirect(request.Context(), target, named)
		}
		if !sameOwner(target.Hostname(), hostOf(g.registry)) {
			return fmt.Errorf("%w: credentials for %s were requested by %s and were not sent", errForeign, g.registry, target.Host)
		}
		return nil
	}
	if request.Response == nil {
		return nil // an anonymous token, which says nothing of us
	}
	return g.checkRedirect(request.Context(), target, origin(request).URL)
}

// metadataIPv6 are the metadata services of AWS and Google Cloud, which are not link-local.
var metadataIPv6 = []netip.Addr{netip.MustParseAddr("fd00:ec2::254"), netip.MustParseAddr("fd20:ce::254")}

// checkAddress judges a literal internal address, whatever the request is for. Only a registry
// inside the network may name one, and none may name a metadata service or, from another host, this one.
func (g *guard) checkAddress(ctx context.Context, target *url.URL) error {
	ip, internal := internalAddress(target)
	switch {
	case !internal, target.Hostname() == hostOf(g.registry), ip.IsLoopback() && loopback(g.registry):
		return nil
	case !inward(ctx, hostOf(g.registry)):
		return fmt.Errorf("%w: %s redirects to %s: %w", errForeign, g.registry, target.Host, errInward)
	case dialguard.IsLocal(ip) || slices.Contains(metadataIPv6, ip):
		return fmt.Errorf("%w: %s redirects to %s, which is local to this node", errForeign, g.registry, target.Host)
	}
	return nil
}

func internalAddress(target *url.URL) (netip.Addr, bool) {
	ip, err := netip.ParseAddr(target.Hostname())
	return ip.Unmap().WithZone(""), err == nil && dialguard.IsInternal(ip)
}

var tokenRealm = regexp.MustCompile(`(?i)^bearer\s.*\brealm="([^"]+)"`)

// noteTokenService remembers where the registry has its tokens made, which may be at
// another company. Without TLS somebody in between could have named himself.
func (g *guard) noteTokenService(response *http.Response) {
	asked := response.Request
	if asked == nil || asked.URL.Scheme != "https" || asked.URL.Host != g.registry || response.StatusCode != http.StatusUnauthorized {
		return
	}
	for _, challenge := range response.Header.Values("WWW-Authenticate") {
		if realm := tokenRealm.FindStringSubmatch(challenge); realm != nil {
			if service, err := url.Parse(realm[1]); err == nil && service.Scheme == "https" {
				g.tokens.Store(service)
			}
		}
	}
}

// checkRedirect refuses what a redirect of a registry must not do: leave TLS,
// or point from the internet into this network. What comes from the other host
// is checked against its digest, as always.
func (g *guard) checkRedirect(ctx context.Context, target, from *url.URL) error {
	if from.Scheme == "https" && target.Scheme != "https" {
		return fmt.Errorf("%w: %s redirects to %s without TLS", errForeign, g.registry, target.Host)
	}
	if inward(ctx, target.Hostname()) && !inward(ctx, hostOf(g.registry)) {
		return fmt.Errorf("%w: %s redirects to %s: %w", errForeign, g.registry, target.Host, errInward)
	}
	return nil
}

// inward reports whether a host has an address that the internet does not
// reach. One that is not found is left to who connects.
func inward(ctx context.Context, host string) bool {
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
	return err == nil && slices.ContainsFunc(addresses, dialguard.IsInternal)
}

// origin is the request that a chain of redirects began with.
func origin(request *http.Request) *http.Request {
	for request.Response != nil && request.Response.Request != nil {
		request = request.Response.Request
	}
	return request
}

// sameOwner reports whether one host may see the other's credentials: both
// are one, or both are below one registered domain, as registry-1.docker.io
// and auth.docker.io are.
func sameOwner(a, b string) bool {
	if a == b {
		return true
	}
	if net.ParseIP(a) != nil || net.ParseIP(b) != nil {
		return false
	}
	one, err := publicsuffix.EffectiveTLDPlusOne(strings.ToLower(a))
	if err != nil {
		return false
	}
	other, err := publicsuffix.EffectiveTLDPlusOne(strings.ToLower(b))
	return err == nil && one == other
}

func hostOf(registry string) string {
	if host, _, err := net.SplitHostPort(registry); err == nil {
		return host
	}
	return strings.Trim(registry, "[]")
}

// bounded fails once more than left bytes were read.
type bounded struct {
	io.ReadCloser
	left int64
}

func (b *bounded) Read(p []byte) (int, error) {
	if b.left < 0 {
		return 0, errTooLarge
	}
	if int64(len(p)) > b.left+1 {
		p = p[:b.left+1]
	}
	n, err := b.ReadCloser.Read(p)
	if b.left -= int64(n); b.left < 0 {
		return n, errTooLarge
	}
	return n, err
}
