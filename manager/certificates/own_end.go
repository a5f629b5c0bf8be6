package certificates

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// This file decides what follows a certificate that an operator gave.

const (
	ownLead   = 14 * 24 * time.Hour // before its end others are ordered; people have heard of it for a week then
	ownMargin = 5 * time.Minute     // before its end machines stop using it: they hear late, and clients' clocks may be ahead
)

// dueAt is when the names of an own certificate need others: when an operator said so, or
// before its end. One that is given for a short time has two thirds of that to be renewed.
func dueAt(c swarm.HostCertificate) time.Time {
	at := c.Expires.Add(-max(min(ownLead, c.Expires.Sub(c.Since)/3), 2*ownMargin))
	if c.Renew.Before(at) {
		return c.Renew
	}
	return at
}

// isDue reports whether a certificate is an own one whose names need others.
func (s situation) isDue(c swarm.HostCertificate) bool {
	return c.Issuer == swarm.IssuerOwn && !dueAt(c).After(s.now)
}

// isEnding reports whether a certificate is an own one whose end is to be written now.
func (s situation) isEnding(c swarm.HostCertificate) bool {
	return c.Issuer == swarm.IssuerOwn && !c.Renew.IsZero() && !c.Expires.Add(-ownMargin).After(s.now)
}

// without is the situation once some certificates are gone.
func (s situation) without(gone func(swarm.HostCertificate) bool) situation {
	s.known = slices.DeleteFunc(slices.Clone(s.known), gone)
	return s
}

// endOwn has own certificates count as expired shortly before they are. Machines get others
// only when the log changes. A Renew of zero says that this is done.
func (p *planner) endOwn() {
	for _, c := range p.known {
		switch {
		case p.isEnding(c):
			if c.Renew = (time.Time{}); c.Expires.After(p.now) {
				c.Expires = p.now
			}
			p.note = append(p.note, c)
		case c.Issuer == swarm.IssuerOwn:
			p.laterAt(dueAt(c))
			p.laterAt(c.Expires.Add(-ownMargin))
		}
	}
}

// beforeRemoval returns what is to be noted and signed so that no host is without a
// certificate once an own one is dropped.
func beforeRemoval(s situation, own swarm.HostCertificate) plan {
	p := newPlanner(s.without(func(c swarm.HostCertificate) bool { return c.ID == own.ID }))
	p.noteUse()
	p.signMissing()
	return plan{sign: p.sign, note: slices.DeleteFunc(p.note, func(c swarm.HostCertificate) bool { return !c.Unused.IsZero() })}
}

// awaited says what keeps an own certificate from being dropped without browsers warning.
// coming: an authority may soon sign for one of its hosts. The error names a host for which
// none will.
func (s situation) awaited(own swarm.HostCertificate) (coming bool, err error) {
	served := swarm.IndexCertificates(s.known)
	unnamed := slices.ContainsFunc(own.Names, func(name string) bool { return !slices.Contains(s.hosts, name) })
	for _, next := range s.without(func(c swarm.HostCertificate) bool { return c.ID == own.ID }).hostStatus() {
		best, _ := served.For(next.Host, s.now)
		switch {
		case s.isTrusted(next), best.ID != own.ID && (next.Host != swarm.AnyHost || !unnamed):
		case s.obstacle(next.Host) == "" && (!next.Retry.After(s.now) || !s.isDue(own)):
			coming = true
		case err == nil:
			err = fmt.Errorf("it stays, because no authority has signed for %s: %s", next.Host, next.Problem)
		}
	}
	return coming, err
}
