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

// accountAt returns the cluster's account at a directory, and makes one if there is none.
// Its key is in the log first: whoever asks with it again gets the same account.
func (t *term) accountAt(ctx context.Context, authority authority, directory string) (*acme.Client, acme.Account, error) {
	client, err := t.clientOf(authority, directory)
	if err != nil {
		return nil, acme.Account{}, err
	}
	t.issuers.Lock()
	defer t.issuers.Unlock()
	issuer, err := t.issuer(ctx, directory)
	if err != nil {
		return nil, acme.Account{}, err
	}
	key, err := decodeKey(issuer.Key)
	if err != nil {
		return nil, acme.Account{}, fmt.Errorf("read the account's key: %w", err)
	}
	account := acme.Account{PrivateKey: key, Location: issuer.Account, Status: acme.StatusValid}
	if issuer.Account != "" {
		return client, account, nil
	}
	asked := acme.Account{PrivateKey: key, TermsOfServiceAgreed: true}
	if authority.email != "" {
		asked.Contact = []string{"mailto:" + authority.email}
	}
	if account, err = client.NewAccount(ctx, asked); err != nil {
		return nil, acme.Account{}, fmt.Errorf("make an account at %s: %w", directory, err)
	}
	issuer.Account = account.Location
	return client, account, t.putIssuer(ctx, issuer)
}

// client asks an authority that it recognises by some roots.
type client struct {
	*acme.Client
	roots []byte
}

func (t *term) clientOf(authority authority, directory string) (*acme.Client, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if known := t.clients[directory]; known.Client != nil && bytes.Equal(known.roots, authority.roots) {
		return known.Client, nil
	}
	web, err := authority.client()
	if err != nil {
		return nil, err
	}
	made := &acme.Client{Directory: directory, HTTPClient: web, UserAgent: "gitswarm", PollInterval: askEvery}
	t.clients[directory] = client{made, authority.roots}
	return made, nil
}

func (t *term) forgetClient(directory string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.clients, directory)
}

// issuer returns what the log has of an issuer, which it makes if there is none. The caller
// holds r.issuers.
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
		return fmt.Errorf("record what is known of %s: %w", issuer.Name, err)
	}
	return nil
}

func (t *term) changeIssuer(ctx context.Context, name string, change func(*store.Issuer)) error {
	t.issuers.Lock()
	defer t.issuers.Unlock()
	issuer, err := t.issuer(ctx, name)
	if err != nil {
		return err
	}
	change(&issuer)
	return t.putIssuer(ctx, issuer)
}

// spend notes orders before they are made: a new leader must not make as many again.
func (t *term) spend(ctx context.Context, authority authority, orders int) error {
	if authority.orders.most == 0 {
		return nil
	}
	now := wallClock()
	return t.changeIssuer(ctx, authority.directory, func(i *store.Issuer) { i.Spent = authority.orders.after(i.Spent, now, orders) })
}

const (
	rootLife     = 10 * 365 * 24 * time.Hour
	ownLife      = 90 * 24 * time.Hour
	backdate     = time.Hour // clients' clocks may be behind
	signedAtOnce = 16
)

// sign makes certificates by the cluster's own root, until others sign.
func (r *Renewer) sign(ctx context.Context, names []string) error {
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(signedAtOnce)
	for _, name := range names {
		group.Go(func() error {
			c, _ := r.Store.View().Certificate(name)
			if err := r.signFor(ctx, name, &c); err != nil {
				return err
			}
			_, err := r.Store.Propose(ctx, store.Command{PutCertificate: &c})
			if errors.Is(err, store.ErrStale) { // somebody else was faster
				err = nil
			}
			return err
		})
	}
	return group.Wait()
}

// signFor fills in a certificate that the cluster signs for a name.
func (r *Renewer) signFor(ctx context.Context, name string, c *swarm.HostCertificate) error {
	r.issuers.Lock()
	root, err := r.issuer(ctx, swarm.IssuerCluster)
	r.issuers.Unlock()
	if err != nil {
		return err
	}
	now := wallClock()
	content, err := leafFor(root, name, now)
	if err != nil {
		return fmt.Errorf("sign a certificate for %s: %w", name, err)
	}
	c.ID, c.Names, c.Issuer, c.Since = name, []string{name}, swarm.IssuerCluster, now
	c.Expires, c.Renew = now.Add(ownLife), now.Add(ownLife*2/3)
	c.Content, err = r.Blobs.PutSecret(ctx, content)
	return err
}

// Root returns the certificate, PEM, by which clients can trust what the cluster signs for
// host names itself; nothing before the first of these.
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
		NotBefore: now.Add(-backdate), NotAfter: now.Add(rootLife),
		KeyUsage: x509.KeyUsageCertSign, IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true,
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, private.Public(), private)
	return encode("CERTIFICATE", der), err
}

// leafFor makes a key and a certificate for a host name.
func leafFor(root store.Issuer, name string, now time.Time) ([]byte, error) {
	signer, err := decodeKey(root.Key)
	if err != nil {
		return nil, err
	}
	block, _ := pem.Decode(root.Root)
	if block == nil {
		return nil, errors.New("the cluster's root is no certificate")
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
		SerialNumber: serial(), DNSNames: []string{name}, NotBefore: now.Add(-backdate), NotAfter: now.Add(ownLife),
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
	_, _ = rand.Read(bytes) // never fails: crypto/rand ends the program instead
	bytes[0] &= 0x7f        // RFC 5280, section 4.1.2.2: positive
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
		return nil, errors.New("it is no private key")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, can := key.(crypto.Signer)
	if !can {
		return nil, fmt.Errorf("a %T signs nothing", key)
	}
	return signer, nil
}
