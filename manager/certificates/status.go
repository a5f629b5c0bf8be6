package certificates

import (
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// HostStatus is what is known of a host name's certificate, for people.
type HostStatus = swarm.HostStatus

// Status returns what is known of the certificates of host names, by name.
func (r *Renewer) Status(view *store.View, hosts []string) []HostStatus {
	return r.situation(view, r.authorityOf(r.Settings(view)), hosts).status()
}

// status also says what follows an own certificate that is due.
func (s situation) status() []HostStatus {
	all, then := s.hostStatus(), s.without(s.isDue).hostStatus()
	for i, next := range then {
		now := &all[i]
		switch {
		case now.Issuer != swarm.IssuerOwn || next.Issuer == swarm.IssuerOwn:
		case !s.isTrusted(next):
			now.Problem = strings.TrimPrefix(now.Problem+"; no authority has signed one to follow it: "+next.Problem, "; ")
			now.Retry = next.Retry
		case now.Problem != "":
			now.Problem += "; else the authority's follows it"
		}
	}
	return all
}

func (s situation) isTrusted(h HostStatus) bool {
	return h.Issuer != swarm.IssuerCluster && h.Expires.After(s.now)
}

// hostStatus has an entry for each of s.hosts, in their order.
func (s situation) hostStatus() []HostStatus {
	index, own := swarm.IndexCertificates(s.known), make(map[string]swarm.HostCertificate)
	for _, c := range s.known {
		for _, name := range c.Names {
			if c.Order != nil || c.Problem != nil && own[name].Order == nil {
				own[name] = c
			}
		}
	}
	var all []HostStatus
	for _, host := range s.hosts {
		best, _ := index.For(host, s.now)
		status := HostStatus{Host: host, Issuer: best.Issuer, Expires: best.Expires}
		status.Problem, status.Retry = s.problem(host, best, own[host])
		all = append(all, status)
	}
	return all
}

// soon is when people hear that a certificate of their own expires.
const soon = 21 * 24 * time.Hour

// problem says why a host has no certificate that browsers trust, or will have none.
func (s situation) problem(host string, best, at swarm.HostCertificate) (text string, retry time.Time) {
	signed := best.Signed(s.now)
	switch {
	case best.Issuer == swarm.IssuerOwn && best.Problem != nil:
		return best.Problem.Reason, time.Time{}
	case best.Secret != "" && signed && best.Expires.Sub(s.now) < soon:
		return fmt.Sprintf("it expires on %s: put the next one into secret %s", best.Expires.Format(time.DateOnly), best.Secret), time.Time{}
	case best.Issuer == swarm.IssuerOwn && signed && best.Expires.Sub(s.now) < soon:
		return fmt.Sprintf("it expires on %s: give the next one by gitswarm cert set", best.Expires.Format(time.DateOnly)), time.Time{}
	case !signed && host == swarm.AnyHost:
		return s.obstacle(host), time.Time{}
	case !signed && s.authority.directory == "":
		return s.authority.off, time.Time{}
	case (!signed || !best.Renew.After(s.now)) && s.isUnheard(host) && s.obstacle(host) == s.unheard:
		return s.unheard, time.Time{}
	case at.Problem != nil:
		if s.wait.After(at.Problem.Retry) {
			return at.Problem.Reason, s.wait
		}
		return at.Problem.Reason, at.Problem.Retry
	case signed:
		return "", time.Time{}
	case at.Order != nil:
		return "it is being ordered", time.Time{}
	}
	if reason := s.obstacle(host); reason != "" {
		return reason, time.Time{}
	}
	if s.wait.After(s.now) {
		return "the authority signs nothing for now", s.wait
	}
	if tokens, next := s.authority.orders.left(s.spent, s.now); tokens <= 0 {
		return fmt.Sprintf("the authority takes %d orders in %s: it waits its turn", s.authority.orders.most, s.authority.orders.every*time.Duration(s.authority.orders.most)), next
	}
	return "it is about to be ordered", time.Time{}
}

// Hosts returns what is known of the certificates of all host names that routes have.
func (r *Renewer) Hosts() []HostStatus { return r.present().status() }
