package swarm

import (
	"cmp"
	"slices"
	"strings"
	"time"
)

// HostCertificate is a TLS certificate that every node serves for a set of domains. The record is
// created with the first ACME order, before a certificate has been issued.
type HostCertificate struct {
	ID      string   `cbor:"1,keyasint,omitempty"`
	Names   []string `cbor:"2,keyasint,omitempty"` // sorted; the wildcard in "*.example.org" matches exactly one label
	Version uint64   `cbor:"3,keyasint,omitempty"` // Raft index of the last change; commands based on an older version are stale

	Content Digest    `cbor:"4,keyasint,omitempty"` // encrypted blob with the PEM private key, then the chain; empty until issued
	Issuer  string    `cbor:"5,keyasint,omitempty"` // ACME directory URL, IssuerCluster or IssuerOwn
	Since   time.Time `cbor:"6,keyasint,omitzero"`  // time of the first issuance by Issuer; renewals do not change it
	Expires time.Time `cbor:"7,keyasint,omitzero"`
	Renew   time.Time `cbor:"8,keyasint,omitzero"`   // when renewal is due
	Secret  string    `cbor:"9,keyasint,omitempty"`  // with IssuerOwn: space-separated names of the source secrets
	From    Digest    `cbor:"10,keyasint,omitempty"` // with IssuerOwn: digest of those secrets' contents

	Unused time.Time `cbor:"11,keyasint,omitzero"` // when the last route for its names was removed; zero while in use

	Order   *CertificateOrder   `cbor:"12,keyasint,omitempty"` // order in progress, if any
	Problem *CertificateProblem `cbor:"13,keyasint,omitempty"` // why the last order failed
}

// AnyHost is the name of the default certificate, served for domains that no other certificate
// covers. It is self-signed by the cluster.
const AnyHost = "*"

// Unnamed is the name of the certificate for clients that send no SNI. Examples are clients that
// connect to an IP address, and proxies that re-encrypt. Their requests still have a Host header.
// The cluster self-signs this certificate unless one for AnyHost exists.
const Unnamed = "unnamed.invalid" // reserved, so it cannot collide with a real domain (RFC 6761, section 6.4)

// Issuers of certificates that do not come from an ACME CA.
const (
	IssuerCluster = "cluster" // self-signed by the cluster; browsers show a warning
	IssuerOwn     = "own"     // custom certificate supplied by an operator
)

// CertificateOrder is a pending order with an ACME CA.
type CertificateOrder struct {
	Directory string   `cbor:"1,keyasint,omitempty"` // the CA's ACME directory URL
	URL       string   `cbor:"2,keyasint,omitempty"`
	Names     []string `cbor:"3,keyasint,omitempty"`
	Trial     bool     `cbor:"4,keyasint,omitempty"` // staging order that only checks that the domains point to the cluster
	Key       Digest   `cbor:"5,keyasint,omitempty"` // encrypted blob with the PEM private key

	Answers []ChallengeAnswer `cbor:"6,keyasint,omitempty"` // challenge responses that all nodes serve while the order is pending
	Began   time.Time         `cbor:"7,keyasint,omitzero"`
}

// ChallengeAnswer is the response to an ACME HTTP-01 challenge, which nodes serve on port 80 at
// /.well-known/acme-challenge/Token (RFC 8555, section 8.3). It is not secret.
type ChallengeAnswer struct {
	Token string `cbor:"1,keyasint,omitempty"`
	Text  string `cbor:"2,keyasint,omitempty"`
}

// CertificateProblem records why a CA did not issue a certificate, and when to retry.
type CertificateProblem struct {
	Reason   string    `cbor:"1,keyasint,omitempty"` // user-facing description of the failure and its remedy
	Attempts int       `cbor:"2,keyasint,omitempty"` // consecutive failures
	Since    time.Time `cbor:"3,keyasint,omitzero"`
	Retry    time.Time `cbor:"4,keyasint,omitzero"`  // earliest time of the next order
	Domain   string    `cbor:"5,keyasint,omitempty"` // if set, the CA rate-limits all names in this domain until Retry
}

// Signed reports whether c is an unexpired certificate from a CA or from an operator. It is false
// if c is self-signed by the cluster or has not been issued yet.
func (c HostCertificate) Signed(now time.Time) bool {
	return c.Content != "" && c.Issuer != IssuerCluster && c.Expires.After(now)
}

// AssignedCertificate is a certificate in the form that is sent to nodes.
type AssignedCertificate struct {
	Names   []string `cbor:"1,keyasint,omitempty"` // sorted; each name belongs to exactly one AssignedCertificate
	Content Digest   `cbor:"2,keyasint,omitempty"` // sealed blob with the PEM private key, then the chain
}

// CertificateIndex maps each name to the certificates that list it.
type CertificateIndex map[string][]HostCertificate

// IndexCertificates indexes the certificates that have been issued and skips the rest.
func IndexCertificates(all []HostCertificate) CertificateIndex {
	index := make(CertificateIndex)
	for _, certificate := range all {
		if certificate.Content == "" {
			continue
		}
		for _, name := range certificate.Names {
			index[name] = append(index[name], certificate)
		}
	}
	return index
}

// For returns the best certificate for host, considering both exact and wildcard matches. A
// wildcard certificate from a CA is preferred to a self-signed exact match.
func (x CertificateIndex) For(host string, now time.Time) (best HostCertificate, found bool) {
	_, parent, _ := strings.Cut(host, ".")
	for _, name := range []string{host, "*." + parent} {
		for _, c := range x[name] {
			if !found || c.preferredTo(best, now) {
				best, found = c, true
			}
		}
	}
	return best, found
}

// preferredTo reports whether c should be served instead of other. The order of preference is
// custom, CA-issued, self-signed, expired. Ties go to the later expiry.
func (c HostCertificate) preferredTo(other HostCertificate, now time.Time) bool {
	rank := func(c HostCertificate) int {
		switch {
		case !c.Expires.After(now):
			return 3
		case c.Issuer == IssuerCluster:
			return 2
		case c.Issuer == IssuerOwn:
			return 0
		}
		return 1
	}
	return cmp.Or(cmp.Compare(rank(c), rank(other)), other.Expires.Compare(c.Expires), cmp.Compare(c.ID, other.ID)) < 0
}

// AssignCertificates selects the certificate to serve for each name in use. The result is sorted by
// each certificate's first name.
func AssignCertificates(all []HostCertificate, now time.Time) []AssignedCertificate {
	used := slices.DeleteFunc(slices.Clone(all), func(c HostCertificate) bool { return !c.Unused.IsZero() })
	index := IndexCertificates(used)
	names := make(map[Digest][]string)
	for name := range index {
		best, _ := index.For(name, now)
		names[best.Content] = append(names[best.Content], name)
	}
	var assigned []AssignedCertificate
	for content, names := range names {
		slices.Sort(names)
		assigned = append(assigned, AssignedCertificate{Names: names, Content: content})
	}
	slices.SortFunc(assigned, func(a, b AssignedCertificate) int { return cmp.Compare(a.Names[0], b.Names[0]) })
	return assigned
}

// CertificateSettings configures how the cluster obtains TLS certificates through ACME.
type CertificateSettings struct {
	Directory string `cbor:"1,keyasint,omitempty"` // ACME directory URL, or "off" to self-sign everything; defaults to Let's Encrypt if Email is set
	Email     string `cbor:"2,keyasint,omitempty"` // contact address of the ACME account
	Roots     []byte `cbor:"3,keyasint,omitempty"` // PEM root certificates for connecting to the CA; empty means the system roots
	DNS       bool   `cbor:"4,keyasint,omitempty"` // use the DNS-01 challenge instead of HTTP-01 on port 80

	// External account binding (RFC 8555, section 7.3.4). Both are set or neither.
	EABKeyID   string `cbor:"5,keyasint,omitempty"`
	EABHMACKey string `cbor:"6,keyasint,omitempty" json:"-"` // unpadded base64url; never leaves the managers

	// Switched is when an operator last selected another CA. Certificates of other CAs are reissued only
	// if it is set, so that an upgrade reissues nothing.
	Switched time.Time `cbor:"7,keyasint,omitzero" json:"-"`
}

// HostStatus is the user-facing status of a domain's certificate.
type HostStatus struct {
	Host    string
	Issuer  string    // ACME directory URL, IssuerCluster or IssuerOwn; empty if there is no certificate yet
	Expires time.Time // expiry of the certificate currently served
	Problem string    // why a trusted certificate cannot be issued or renewed, and the remedy
	Retry   time.Time // time of the next automatic retry
}
