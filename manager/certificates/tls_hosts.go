package certificates

import (
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// TLSHosts returns the facts from which package status derives the problems with certificates.
func (r *Renewer) TLSHosts() []status.TLSHost { return r.currentSnapshot().tlsHosts() }

func (s snapshot) tlsHosts() (all []status.TLSHost) {
	served, lasting := swarm.IndexCertificates(s.certs), swarm.IndexCertificates(s.without(s.isDue).certs)
	custom := swarm.IndexCertificates(s.without(func(c swarm.HostCertificate) bool { return c.Issuer != swarm.IssuerOwn }).certs)
	failures := map[string]swarm.CertificateProblem{}
	for _, c := range s.certs {
		for _, name := range c.Names {
			if _, known := failures[name]; c.Problem != nil && c.Issuer != swarm.IssuerOwn && (!known || len(c.Names) == 1) {
				failures[name] = *c.Problem
			}
		}
	}
	for _, name := range s.servedNames() {
		host := status.TLSHost{Name: name}
		host.Served, _ = served.For(name, s.now)
		if host.Served.Issuer == letsEncryptStaging && s.authority.supersedes(host.Served) {
			host.Served = swarm.HostCertificate{} // browsers reject it
		}
		host.Custom, _ = custom.For(name, s.now)
		next, _ := lasting.For(name, s.now)
		host.HasSuccessor = next.Signed(s.now) && next.ID != host.Served.ID
		_, routed := slices.BinarySearch(s.hosts, name)
		switch due := !next.Signed(s.now) || next.Issuer != swarm.IssuerOwn && !next.Renew.After(s.now); {
		case s.authority.directory == "" || !routed:
		case due && s.lacksChallenge(name):
			host.Failure.Reason = s.blockReason(name)
		case next.Signed(s.now) && next.Issuer != swarm.IssuerOwn && next.Problem != nil:
			host.Failure = *next.Problem
		case due:
			host.Failure = failures[name]
		}
		all = append(all, host)
	}
	return all
}

// servedNames returns the hosts. A catch-all route also serves all names of the custom certificates.
func (s snapshot) servedNames() []string {
	if !slices.Contains(s.hosts, swarm.AnyHost) {
		return s.hosts
	}
	names := slices.DeleteFunc(slices.Clone(s.hosts), func(name string) bool { return name == swarm.AnyHost })
	for _, c := range s.certs {
		if c.Issuer == swarm.IssuerOwn {
			names = append(names, c.Names...)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// lacksChallenge reports whether the cluster cannot prove to the CA that it controls host.
func (s snapshot) lacksChallenge(host string) bool {
	return s.lacksHTTP(host) || !s.canUseDNS && (s.authority.useDNS || strings.HasPrefix(host, "*."))
}
