package certificates

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/fsutil/textfile"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// customPrefix is the ID prefix of custom certificates, which operators supply. A host name cannot
// contain a colon.
const customPrefix = "own:"

// Set stores a custom certificate and its private key. Nodes serve the certificate for all of its
// DNS names until it is removed or expires. An existing custom certificate is replaced if its first
// DNS name is the same.
func (r *Renewer) Set(ctx context.Context, files []byte, by string) (swarm.HostCertificate, error) {
	c, err := r.importPEM(ctx, files)
	if errors.As(err, new(notYetValidError)) {
		err = fmt.Errorf("%w: run this command again after that time", err)
	}
	if err != nil {
		return swarm.HostCertificate{}, fmt.Errorf("set a certificate: %w", err)
	}
	return c, r.put(ctx, c, by)
}

// Remove deletes the custom certificate for host and returns it. It does not wait for an ACME
// replacement, because the key may have leaked. Names left without a certificate get one from the
// cluster CA.
func (r *Renewer) Remove(ctx context.Context, host, by string) (swarm.HostCertificate, error) {
	r.reconcileMu.Lock()
	defer r.reconcileMu.Unlock()
	s := r.currentSnapshot()
	c, err := findCustom(host, s.certs, s.now)
	if err == nil {
		err = r.remove(ctx, s, c, by)
	}
	if err != nil {
		return c, fmt.Errorf("remove the certificate of %s: %w", host, err)
	}
	return c, nil
}

// remove drops a custom certificate after making sure that its names have other certificates. The
// caller must hold r.reconcileMu.
func (r *Renewer) remove(ctx context.Context, s snapshot, c swarm.HostCertificate, by string) error {
	fallback := beforeRemoval(s, c)
	if err := r.applyChanges(ctx, fallback); err != nil {
		return err
	}
	if err := r.sign(ctx, fallback.sign); err != nil {
		return err
	}
	_, err := r.Store.Propose(ctx, store.Command{By: by, DropCertificate: &c})
	return err
}

// Replace is like Remove, but first orders ACME certificates for all hosts served with the custom
// certificate and waits for them. On error, the certificate is kept and the orders continue.
func (r *Renewer) Replace(ctx context.Context, host, by string) (swarm.HostCertificate, error) {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	c, err := findCustom(host, r.Store.View().Certificates(), wallClock())
	for err == nil {
		var removed bool
		if removed, err = r.tryReplace(ctx, c, by); removed {
			return c, nil
		}
		if err == nil {
			err = sleep.For(ctx, minReconcileInterval)
		}
	}
	return c, fmt.Errorf("replace the certificate of %s: %w", host, err)
}

// tryReplace performs one step of Replace.
func (r *Renewer) tryReplace(ctx context.Context, custom swarm.HostCertificate, by string) (removed bool, err error) {
	r.reconcileMu.Lock()
	defer r.reconcileMu.Unlock()
	s := r.currentSnapshot()
	at := slices.IndexFunc(s.certs, func(c swarm.HostCertificate) bool { return c.ID == custom.ID && c.Content == custom.Content })
	if at < 0 {
		return false, errors.New("the certificate was changed or removed concurrently; run `gitswarm cert ls` to see the current state")
	}
	c := s.certs[at]
	pending, err := s.replacementPending(c)
	switch {
	case pending && !s.isDue(c):
		c.Renew = s.now
		_, err = r.Store.Propose(ctx, store.Command{By: by, PutCertificate: &c})
		return false, err
	case pending:
		return false, nil
	case err != nil:
		return false, err
	}
	err = r.remove(ctx, s, c, by)
	return err == nil, err
}

// findCustom returns the custom certificate that lists the exact host name. Wildcards are not
// expanded, because other hosts may depend on a wildcard certificate.
func findCustom(host string, all []swarm.HostCertificate, now time.Time) (custom swarm.HostCertificate, err error) {
	for _, c := range all {
		if c.Issuer == swarm.IssuerOwn && (c.ID == customPrefix+host || custom.ID == "" && slices.Contains(c.Names, host)) {
			custom = c
		}
	}
	if custom.ID != "" {
		return custom, nil
	}
	if best, _ := swarm.IndexCertificates(all).For(host, now); best.Issuer == swarm.IssuerOwn {
		return custom, fmt.Errorf("the host uses a wildcard certificate; to remove it, run `gitswarm cert rm '%s'`", best.Names[0])
	}
	return custom, errors.New("no custom certificate is set")
}

func (r *Renewer) put(ctx context.Context, c swarm.HostCertificate, by string) error {
	old, _ := r.Store.View().Certificate(c.ID)
	c.Version = old.Version
	_, err := r.Store.Propose(ctx, store.Command{By: by, PutCertificate: &c})
	return err
}

// importPEM validates a PEM key and certificate chain, in either order, and stores them as a blob.
func (r *Renewer) importPEM(ctx context.Context, files []byte) (swarm.HostCertificate, error) {
	var key, chain []byte
	for rest := decodeText(files); ; {
		var block *pem.Block
		if block, rest = pem.Decode(rest); block == nil {
			break
		}
		if block.Type == "CERTIFICATE" {
			chain = append(chain, pem.EncodeToMemory(block)...)
		} else if bytes.Contains([]byte(block.Type), []byte("PRIVATE KEY")) {
			key = append(key, pem.EncodeToMemory(block)...)
		}
	}
	switch {
	case len(chain) == 0:
		return swarm.HostCertificate{}, errors.New("no certificate found; PEM files begin with -----BEGIN CERTIFICATE-----")
	case len(key) == 0:
		return swarm.HostCertificate{}, errors.New("no private key found: concatenate the certificate and key files")
	}
	content := slices.Concat(key, chain)
	pair, err := tls.X509KeyPair(content, content)
	if err != nil {
		return swarm.HostCertificate{}, fmt.Errorf("the server certificate must come first and match the private key: %w", err)
	}
	names := normalizeHosts(pair.Leaf.DNSNames)
	switch {
	case len(names) == 0:
		return swarm.HostCertificate{}, errors.New("the certificate has no DNS subject alternative names, which browsers require")
	case !pair.Leaf.NotAfter.After(time.Now()):
		return swarm.HostCertificate{}, fmt.Errorf("the certificate expired on %s", pair.Leaf.NotAfter.Format(time.DateOnly))
	case pair.Leaf.NotBefore.After(time.Now()):
		return swarm.HostCertificate{}, notYetValidError{pair.Leaf.NotBefore}
	}
	digest, err := r.Blobs.PutSecret(ctx, content)
	return swarm.HostCertificate{
		ID: customPrefix + names[0], Names: names, Content: digest, Issuer: swarm.IssuerOwn,
		Since: wallClock(), Expires: pair.Leaf.NotAfter, Renew: pair.Leaf.NotAfter,
	}, err
}

// notYetValidError rejects a certificate that clients would reject until the given time.
type notYetValidError struct{ from time.Time }

func (e notYetValidError) Error() string {
	return "the certificate is not valid before " + e.from.UTC().Format(time.RFC3339)
}

// decodeText converts a text file to UTF-8 without a byte order mark. It returns file unchanged if
// decoding fails.
func decodeText(file []byte) []byte {
	if text, err := textfile.Decode(file); err == nil {
		return text
	}
	return file
}
