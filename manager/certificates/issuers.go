package certificates

import (
	"bytes"
	"context"
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"time"

	"github.com/mholt/acmez/v3/acme"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ensureAccount returns the cluster's ACME account at directory, registering it if necessary. The
// account key is stored first, so a repeated registration returns the same account.
func (t *term) ensureAccount(ctx context.Context, authority authority, directory string) (*acme.Client, acme.Account, error) {
	client, err := t.acmeClient(authority, directory)
	if err != nil {
		return nil, acme.Account{}, err
	}
	t.issuerMu.Lock()
	defer t.issuerMu.Unlock()
	issuer, err := t.issuer(ctx, directory)
	if err != nil {
		return nil, acme.Account{}, err
	}
	if id := authority.binding.KeyID; id != "" && id != issuer.EABKeyID {
		// An account cannot be bound again, so each binding has its own key. The current account is
		// replaced only once the CA has accepted the new one.
		bound, err := t.issuer(ctx, directory+"#"+id)
		if err != nil {
			return nil, acme.Account{}, err
		}
		issuer.Key, issuer.Account, issuer.EABKeyID = bound.Key, "", id
	}
	key, err := decodeKey(issuer.Key)
	if err != nil {
		return nil, acme.Account{}, fmt.Errorf("read ACME account key: %w", err)
	}
	account := acme.Account{PrivateKey: key, Location: issuer.Account, Status: acme.StatusValid}
	if issuer.Account != "" {
		return client, account, nil
	}
	req := acme.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if authority.email != "" {
		req.Contact = []string{"mailto:" + authority.email}
	}
	if account, err = register(ctx, client, req, authority.binding); err != nil {
		return nil, acme.Account{}, fmt.Errorf("register ACME account at %s: %w", directory, err)
	}
	issuer.Account = account.Location
	return client, account, t.putIssuer(ctx, issuer)
}

// client is a cached ACME client and the root certificates that it trusts.
type client struct {
	*acme.Client
	roots []byte
}

func (t *term) acmeClient(authority authority, directory string) (*acme.Client, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if cached := t.clients[directory]; cached.Client != nil && bytes.Equal(cached.roots, authority.roots) {
		return cached.Client, nil
	}
	httpClient, err := authority.httpClient()
	if err != nil {
		return nil, err
	}
	c := &acme.Client{Directory: directory, HTTPClient: httpClient, UserAgent: "gitswarm", PollInterval: pollInterval}
	t.clients[directory] = client{c, authority.roots}
	return c, nil
}

func (t *term) forgetClient(directory string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.clients, directory)
}

// issuer returns the stored issuer with the given name, creating it if necessary. The caller must
// hold r.issuerMu.
func (r *Renewer) issuer(ctx context.Context, name string) (store.Issuer, error) {
	if issuer, known := r.Store.View().Issuer(name); known {
		return issuer, nil
	}
	issuer := store.Issuer{Name: name}
	var err error
	if issuer.Key, err = newKey(); err == nil && name == swarm.IssuerCluster {
		issuer.Root, err = newRoot(issuer.Key, r.Store.View().ClusterID(), wallClock())
	}
	if err != nil {
		return store.Issuer{}, err
	}
	err = r.putIssuer(ctx, issuer)
	issuer, _ = r.Store.View().Issuer(name)
	return issuer, err
}

func (r *Renewer) putIssuer(ctx context.Context, issuer store.Issuer) error {
	if _, err := r.Store.Propose(ctx, store.Command{PutIssuer: &issuer}); err != nil {
		return fmt.Errorf("store issuer %s: %w", issuer.Name, err)
	}
	return nil
}

func (t *term) updateIssuer(ctx context.Context, name string, change func(*store.Issuer)) error {
	t.issuerMu.Lock()
	defer t.issuerMu.Unlock()
	issuer, err := t.issuer(ctx, name)
	if err != nil {
		return err
	}
	change(&issuer)
	return t.putIssuer(ctx, issuer)
}

// reserveOrders counts orders against the stored rate limit before they are placed, so that a new
// leader cannot exceed the limit after a failover.
func (t *term) reserveOrders(ctx context.Context, authority authority, orders int) error {
	if authority.orders.burst == 0 {
		return nil
	}
	now := wallClock()
	return t.updateIssuer(ctx, authority.directory, func(i *store.Issuer) { i.Spent = authority.orders.fullAfter(i.Spent, now, orders) })
}

const (
	rootLifetime       = 10 * 365 * 24 * time.Hour
	leafLifetime       = 90 * 24 * time.Hour
	backdate           = time.Hour // tolerates client clock skew
	maxConcurrentSigns = 16
)

// sign issues fallback certificates for names from the cluster CA.
func (r *Renewer) sign(ctx context.Context, names []string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentSigns)
	for _, name := range names {
		group.Go(func() error {
			c, _ := r.Store.View().Certificate(name)
			if err := r.signFor(ctx, name, &c); err != nil {
				return err
			}
			_, err := r.Store.Propose(ctx, store.Command{PutCertificate: &c})
			if errors.Is(err, store.ErrStale) { // the record was updated concurrently
				err = nil
			}
			return err
		})
	}
	return group.Wait()
}

// signFor issues a certificate for name from the cluster CA and sets it in c.
func (r *Renewer) signFor(ctx context.Context, name string, c *swarm.HostCertificate) error {
	r.issuerMu.Lock()
	root, err := r.issuer(ctx, swarm.IssuerCluster)
	r.issuerMu.Unlock()
	if err != nil {
		return err
	}
	now := wallClock()
	content, err := newLeaf(root, name, now)
	if err != nil {
		return fmt.Errorf("sign a certificate for %s: %w", name, err)
	}
	c.ID, c.Names, c.Issuer, c.Since = name, []string{name}, swarm.IssuerCluster, now
	c.Expires, c.Renew = now.Add(leafLifetime), now.Add(leafLifetime*2/3)
	c.Content, err = r.Blobs.PutSecret(ctx, content)
	return err
}

// Root returns the PEM root certificate of the cluster CA for host names, or nil if that CA has not
// issued a certificate yet.
func (r *Renewer) Root() []byte {
	issuer, _ := r.Store.View().Issuer(swarm.IssuerCluster)
	return issuer.Root
}

func newRoot(key []byte, cluster string, now time.Time) ([]byte, error) {
	private, err := decodeKey(key)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: serial(), Subject: pkix.Name{CommonName: "gitswarm host names", Organization: []string{cluster}},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(rootLifetime),
		KeyUsage: x509.KeyUsageCertSign, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	return encode("CERTIFICATE", der), err
}

// newLeaf generates a key and a certificate for name, signed by root, and returns both as PEM.
func newLeaf(root store.Issuer, name string, now time.Time) ([]byte, error) {
	signer, err := decodeKey(root.Key)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(root.Root)
	if block == nil {
		return nil, errors.New("the cluster's root is not a PEM certificate")
	}
	parent, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, err
	}
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	template := &x509.Certificate{
		SerialNumber: serial(), DNSNames: []string{name}, NotBefore: now.Add(-backdate), NotAfter: now.Add(leafLifetime),
		KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, parent, private.Public(), signer)
	if err != nil {
		return nil, err
	}
	key, err := encodeKey(private)
	return append(key, encode("CERTIFICATE", der)...), err
}

func serial() *big.Int {
	bytes := make([]byte, 16)
	_, _ = rand.Read(bytes) // never returns an error; crypto/rand crashes instead
	bytes[0] &= 0x7f        // must be positive (RFC 5280, section 4.1.2.2)
	return new(big.Int).SetBytes(bytes)
}

func newKey() ([]byte, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	return encodeKey(key)
}

func encode(kind string, der []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: der})
}

func encodeKey(key crypto.Signer) ([]byte, error) {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	return encode("PRIVATE KEY", der), err
}

func decodeKey(text []byte) (crypto.Signer, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("not a PEM private key")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, fmt.Errorf("key type %T does not support signing", key)
	}
	return signer, nil
}
