package store

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Issuer is an issuer of TLS certificates: an ACME CA at which the cluster has an account, or the
// cluster's own CA. Key is stored in the encrypted Raft log and is never exposed to users.
type Issuer struct {
	Name    string `cbor:"1,keyasint,omitempty"` // ACME directory URL, or swarm.IssuerCluster
	Key     []byte `cbor:"2,keyasint,omitempty"` // PEM private key of the ACME account or of the cluster's root
	Root    []byte `cbor:"3,keyasint,omitempty"` // PEM root certificate of the cluster's own CA
	Account string `cbor:"4,keyasint,omitempty"` // ACME account URL, once registered
	Version uint64 `cbor:"5,keyasint,omitempty"` // Raft index of the last change; a command with an older version is stale

	Spent time.Time `cbor:"6,keyasint,omitzero"` // when all past orders stop counting against the CA's rate limit
	Wait  time.Time `cbor:"7,keyasint,omitzero"` // the CA asked for no new orders before this time

	EABKeyID string `cbor:"8,keyasint,omitempty"` // external account binding with which Key is registered
}

// Certificates returns all TLS certificates for domains, sorted by ID.
func (v *View) Certificates() []swarm.HostCertificate {
	return list[swarm.HostCertificate](v.txn, tableCertificates, byID)
}

// Certificate returns the certificate with the given ID.
func (v *View) Certificate(id string) (swarm.HostCertificate, bool) {
	return get[swarm.HostCertificate](v.txn, tableCertificates, id)
}

// Issuer returns the issuer with the given name.
func (v *View) Issuer(name string) (Issuer, bool) { return get[Issuer](v.txn, tableIssuers, name) }

// putCertificate writes a certificate if its version matches the stored one. If two leaders process
// the same order, the first write wins.
func (ch *change) putCertificate(next swarm.HostCertificate) error {
	if next.ID == "" || len(next.Names) == 0 {
		return errors.New("put certificate: id and names are required")
	}
	old, _ := get[swarm.HostCertificate](ch.txn, tableCertificates, next.ID)
	if next.Version != old.Version {
		return fmt.Errorf("put certificate %s: current version is %d, got %d: %w", next.ID, old.Version, next.Version, ErrStale)
	}
	next.Version = ch.index
	put(ch.txn, tableCertificates, next)
	ch.marks.hosts = true
	ch.certificateEvent(old, next)
	return nil
}

// certificateEvent records an event when a certificate is set or issued, or issuance fails for a
// new reason. Interim certificates from the cluster's own CA produce no event.
func (ch *change) certificateEvent(old, next swarm.HostCertificate) {
	names := next.Names[0]
	if more := len(next.Names) - 1; more > 0 {
		names += fmt.Sprintf(" and %d more", more)
	}
	text := ""
	switch {
	case next.Content != old.Content && next.Issuer == swarm.IssuerOwn:
		text = fmt.Sprintf("a certificate for %s was set%s", names, ch.byWhom())
	case next.Content != old.Content && next.Issuer != swarm.IssuerCluster:
		text = fmt.Sprintf("%s issued a certificate for %s", hostOf(next.Issuer), names)
	case next.Problem != nil && (old.Problem == nil || old.Problem.Reason != next.Problem.Reason):
		text = fmt.Sprintf("cannot obtain a certificate for %s: %s", names, next.Problem.Reason)
	default:
		return
	}
	ch.event(swarm.Event{Kind: "certificate", Text: text})
}

// hostOf returns the host of an ACME directory URL, such as acme-v02.api.letsencrypt.org, for use
// as the CA's display name.
func hostOf(directory string) string {
	_, rest, _ := strings.Cut(directory, "://")
	host, _, _ := strings.Cut(rest, "/")
	return host
}

func (ch *change) dropCertificate(ref swarm.HostCertificate) error {
	certificate, ok := get[swarm.HostCertificate](ch.txn, tableCertificates, ref.ID)
	if !ok {
		return fmt.Errorf("remove certificate %s: %w", ref.ID, ErrNotFound)
	}
	if certificate.Version != ref.Version {
		return fmt.Errorf("remove certificate %s: current version is %d, got %d: %w", ref.ID, certificate.Version, ref.Version, ErrStale)
	}
	remove(ch.txn, tableCertificates, certificate)
	ch.marks.hosts = true
	if ch.by != "" {
		ch.event(swarm.Event{Kind: "certificate", Text: "the certificate for " + certificate.Names[0] + " was removed" + ch.byWhom()})
	}
	return nil
}

func (ch *change) putIssuer(next Issuer) error {
	if next.Name == "" || len(next.Key) == 0 {
		return errors.New("put issuer: name and key are required")
	}
	old, _ := get[Issuer](ch.txn, tableIssuers, next.Name)
	if next.Version != old.Version {
		return fmt.Errorf("put issuer %s: current version is %d, got %d: %w", next.Name, old.Version, next.Version, ErrStale)
	}
	next.Version = ch.index
	put(ch.txn, tableIssuers, next)
	return nil
}
