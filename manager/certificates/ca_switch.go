package certificates

import "github.com/gitswarm/gitswarm/swarm"

// This file plans what follows when an operator selects another CA.

// SameAuthority reports whether two settings select the same CA, or none.
func SameAuthority(a, b swarm.CertificateSettings) bool {
	return newAuthority(a).directory == newAuthority(b).directory
}

// supersedes reports whether an ACME certificate is due because a former CA issued it. Browsers do not
// trust the staging CA, so it never replaces a certificate early.
func (a authority) supersedes(c swarm.HostCertificate) bool {
	return !a.switched.IsZero() && c.Issuer != a.directory && a.directory != letsEncryptStaging
}

// forgetFormerFailures ends the backoff of orders that failed at a former CA.
func (p *planner) forgetFormerFailures() {
	if p.authority.switched.After(p.now) { // by this leader's clock, new failures would look old too
		p.wakeAt(p.authority.switched)
		return
	}
	for _, c := range p.certs {
		if c.Problem != nil && c.Problem.Since.Before(p.authority.switched) && c.Issuer != swarm.IssuerOwn && !p.isInFlight(c) {
			c.Problem = nil
			p.update = append(p.update, c)
		}
	}
}
