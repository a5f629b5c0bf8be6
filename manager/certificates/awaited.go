package certificates

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// AwaitedHosts returns the hosts of endpoints that are about to get a certificate: those for which nodes
// have none, and those with only a fallback whose order has not failed.
func (r *Renewer) AwaitedHosts(endpoints []swarm.Endpoint) []string {
	hosts := normalizeHosts(HostsOf(endpoints))
	if len(hosts) == 0 {
		return nil
	}
	return r.currentSnapshot().awaited(hosts)
}

func (s snapshot) awaited(hosts []string) []string {
	p := newPlanner(s.without(func(c swarm.HostCertificate) bool { return !c.Unused.IsZero() })) // as nodes get them
	if _, found := p.served.For(swarm.Unnamed, s.now); !found && p.servesUnnamed() {
		return hosts
	}
	ordered := make(map[string]bool)
	for _, request := range decide(s).order {
		for _, name := range request.names {
			ordered[name] = request.certificate.Problem == nil
		}
	}
	return slices.DeleteFunc(hosts, func(host string) bool {
		best, found := p.served.For(host, s.now)
		return found && (best.Signed(s.now) || !ordered[host])
	})
}
