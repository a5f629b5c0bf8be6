package nodeagent

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/internal/util/fsutil/atomicfile"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/swarm"
)

// keyFetchTimeout limits how long a network update waits for TLS private keys. After the timeout,
// containers start without the keys and the fetch is retried later. This matters when the managers
// are still down, for example after a power failure.
const keyFetchTimeout = time.Second

// proxyTLSConfig returns the reverse proxy's certificates, keys and settings. The settings include
// the responses to ACME challenges. The error lists the certificates that could not be fetched.
func (a *Agent) proxyTLSConfig(ctx context.Context, keys keyCache) (certificates []router.Certificate, settings *router.Settings, failed error) {
	a.mu.Lock()
	assigned, challenges, balancers := a.held.Assignment.Certificates, a.held.Assignment.Answers, a.held.Assignment.Balancers
	a.mu.Unlock()
	certificates, failed = keys.certificates(ctx, assigned)
	settings = &router.Settings{Access: a.config.Requests != nil, Challenges: make(map[string]string, len(challenges))}
	for _, challenge := range challenges {
		settings.Challenges[challenge.Token] = challenge.Text
	}
	for _, text := range balancers {
		if balancer, err := netip.ParsePrefix(text); err == nil { // the managers accept only valid prefixes
			settings.Trusted = append(settings.Trusted, balancer)
		}
	}
	return certificates, settings, failed
}

// openRoutes completes each route that has a secret part, which holds the settings that come from
// an encrypted file. If the secret part cannot be fetched, the route rejects all requests and is
// listed in the error.
func (k keyCache) openRoutes(ctx context.Context, services []swarm.AssignedService) (_ []swarm.AssignedService, failed error) {
	cloned := false
	for i := range services {
		if !slices.ContainsFunc(services[i].Routes, func(r swarm.Route) bool { return r.Sealed != "" }) {
			continue
		}
		if !cloned {
			services, cloned = slices.Clone(services), true
		}
		services[i].Routes = slices.Clone(services[i].Routes)
		for j := range services[i].Routes {
			route := &services[i].Routes[j]
			if err := k.openRoute(ctx, route); err != nil {
				route.Closed = "part of the route is encrypted, and this node has not received it from a manager yet"
				failed = errors.Join(failed, fmt.Errorf("fetch the encrypted values of route %s of %s: %w", route.Name, services[i].ID, err))
			}
		}
	}
	return services, failed
}

func (k keyCache) openRoute(ctx context.Context, route *swarm.Route) error {
	if route.Sealed == "" {
		return nil
	}
	secret, err := k.get(ctx, route.Sealed)
	if err != nil {
		return err
	}
	return secretspec.JoinRoute(route, secret)
}

// keyCache caches TLS private keys and the secret parts of routes in a memory-backed directory.
type keyCache struct {
	dir   string
	fetch func(ctx context.Context, content swarm.Digest, keep bool) ([]byte, error)
	used  map[string]bool // names of the files requested so far
}

// certificates returns the certificates that the node should serve. If a certificate cannot be
// fetched, the node keeps serving the previous one for those domains. Domains without a previous
// certificate get the fallback certificate.
func (k keyCache) certificates(ctx context.Context, assigned []swarm.AssignedCertificate) (all []router.Certificate, failed error) {
	var missing []string
	for _, cert := range assigned {
		text, err := k.get(ctx, cert.Content)
		if err == nil {
			all = append(all, routerCertificate(cert.Names, text))
			continue
		}
		failed = errors.Join(failed, fmt.Errorf("get the certificate of %s: %w", strings.Join(cert.Names, ", "), err))
		missing = append(missing, cert.Names...)
	}
	if failed == nil {
		return all, nil
	}
	cached, missing := k.fromCache(missing)
	all = append(all, cached...)
	fallback, err := fallbackCertificate()
	if err != nil {
		return all, errors.Join(failed, err)
	}
	if named := routerCertificate(missing, fallback); len(named.Names) > 0 {
		all = append(all, named)
	}
	if slices.Contains(missing, swarm.AnyHost) {
		all = append(all, routerCertificate(nil, fallback))
	}
	return all, failed
}

// routerCertificate converts a certificate to the router's representation. There, an empty list of
// names marks the default certificate, and the name "" matches clients that send no SNI.
func routerCertificate(names []string, text []byte) router.Certificate {
	names = slices.DeleteFunc(slices.Clone(names), func(name string) bool { return name == swarm.AnyHost })
	if at := slices.Index(names, swarm.Unnamed); at >= 0 {
		names[at] = ""
	}
	return router.Certificate{Names: names, Chain: text, Key: text} // PEM blocks are selected by type
}

// fromCache looks up cached certificates for the given domain names and marks them as used. If
// several certificates cover a name, it prefers the one that expires last. It also returns the
// names that no cached certificate covers.
func (k keyCache) fromCache(names []string) (all []router.Certificate, uncovered []string) {
	type held struct {
		file string
		text []byte
		leaf *x509.Certificate
	}
	var candidates []held
	entries, _ := os.ReadDir(k.dir) // the directory may not exist yet
	for _, entry := range entries {
		text, _ := os.ReadFile(filepath.Join(k.dir, entry.Name()))
		if pair, err := tls.X509KeyPair(text, text); err == nil {
			candidates = append(candidates, held{entry.Name(), text, pair.Leaf})
		}
	}
	slices.SortFunc(candidates, func(a, b held) int { return b.leaf.NotAfter.Compare(a.leaf.NotAfter) })
	for _, c := range candidates {
		var covered, others []string
		for _, name := range names {
			if slices.Contains(c.leaf.DNSNames, name) {
				covered = append(covered, name)
			} else {
				others = append(others, name)
			}
		}
		if names = others; len(covered) > 0 {
			k.used[c.file] = true
			all = append(all, routerCertificate(covered, c.text))
		}
	}
	return all, names
}

// get returns the secret data with the given digest: either a private key with its certificate, or
// the secret part of a route. The data is cached, so the daemon can keep serving if it restarts
// while no manager is reachable.
func (k keyCache) get(ctx context.Context, content swarm.Digest) ([]byte, error) {
	k.used[string(content)] = true
	path := filepath.Join(k.dir, string(content))
	if text, err := os.ReadFile(path); err == nil && len(text) > 0 {
		return text, nil
	}
	text, err := k.fetch(ctx, content, false)
	if err != nil {
		return nil, err
	}
	if err := os.MkdirAll(k.dir, 0o700); err != nil {
		return nil, err
	}
	if err := atomicfile.Write(path, text, atomicfile.Options{NoSync: true}); err != nil {
		return nil, err
	}
	return text, nil
}

// prune removes the cached files that are no longer used.
func (k keyCache) prune() error {
	entries, _ := os.ReadDir(k.dir) // the directory may not exist yet
	for _, entry := range entries {
		if k.used[entry.Name()] {
			continue
		}
		if err := os.Remove(filepath.Join(k.dir, entry.Name())); err != nil {
			return err
		}
	}
	return nil
}
