package certificates

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// This file plans the replacement of custom certificates that expire or are removed.

const (
	customRenewBefore  = 14 * 24 * time.Hour // order replacements this long before expiry, a week after warnings start
	customExpiryMargin = 5 * time.Minute     // stop serving this long before expiry, for propagation delay and clock skew
)

// dueAt returns when a custom certificate should be replaced. That is some time before it expires,
// or earlier if an operator requested a replacement. A short-lived certificate is due after two
// thirds of the time between its import and its expiry, so that the operator can renew it first.
func dueAt(c swarm.HostCertificate) time.Time {
	at := c.Expires.Add(-max(min(customRenewBefore, c.Expires.Sub(c.Since)/3), 2*customExpiryMargin))
	if c.Renew.Before(at) {
		return c.Renew
	}
	return at
}

// isDue reports whether c is a custom certificate that needs a replacement.
func (s snapshot) isDue(c swarm.HostCertificate) bool {
	return c.Issuer == swarm.IssuerOwn && !dueAt(c).After(s.now)
}

// shouldExpire reports whether c is a custom certificate that must be marked as expired now.
func (s snapshot) shouldExpire(c swarm.HostCertificate) bool {
	return c.Issuer == swarm.IssuerOwn && !c.Renew.IsZero() && !c.Expires.Add(-customExpiryMargin).After(s.now)
}

// without returns a copy of s without the certificates for which gone returns true.
func (s snapshot) without(gone func(swarm.HostCertificate) bool) snapshot {
	s.certs = slices.DeleteFunc(slices.Clone(s.certs), gone)
	return s
}

// expireCustom marks custom certificates as expired shortly before their actual expiry, by clearing
// their Renew time. The mark is needed because nodes switch certificates only when the Raft log
// changes.
func (p *planner) expireCustom() {
	for _, c := range p.certs {
		if c.Secret != "" && c.Problem != nil {
			p.wakeAt(c.Problem.Retry) // its successor becomes valid
		}
		switch {
		case p.shouldExpire(c):
			if c.Renew = (time.Time{}); c.Expires.After(p.now) {
				c.Expires = p.now
			}
			p.update = append(p.update, c)
		case c.Issuer == swarm.IssuerOwn:
			p.wakeAt(dueAt(c))
			p.wakeAt(c.Expires.Add(-customExpiryMargin))
		}
	}
}

// beforeRemoval plans the changes that must precede the removal of a custom certificate, so that no
// host is left without a certificate.
func beforeRemoval(s snapshot, custom swarm.HostCertificate) plan {
	p := newPlanner(s.without(func(c swarm.HostCertificate) bool { return c.ID == custom.ID }))
	p.trackUsage()
	p.signMissing()
	return plan{sign: p.sign, update: slices.DeleteFunc(p.update, func(c swarm.HostCertificate) bool { return !c.Unused.IsZero() })}
}

// replacementPending checks whether a custom certificate can be removed without causing browser
// warnings. The first result is true if the CA may soon issue a replacement for one of its hosts.
// The error names a host that will get no replacement.
func (s snapshot) replacementPending(custom swarm.HostCertificate) (pending bool, err error) {
	served := swarm.IndexCertificates(s.certs)
	unnamed := slices.ContainsFunc(custom.Names, func(name string) bool { return !slices.Contains(s.hosts, name) })
	for _, next := range s.without(func(c swarm.HostCertificate) bool { return c.ID == custom.ID }).hostStatus() {
		best, _ := served.For(next.Host, s.now)
		switch {
		case s.isTrusted(next), best.ID != custom.ID && (next.Host != swarm.AnyHost || !unnamed):
		case s.blockReason(next.Host) == "" && (!next.Retry.After(s.now) || !s.isDue(custom)):
			pending = true
		case err == nil:
			err = fmt.Errorf("the certificate was kept because no CA has issued one for %s: %s", next.Host, next.Problem)
		}
	}
	return pending, err
}
