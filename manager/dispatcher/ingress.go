package dispatcher

import (
	"cmp"
	"reflect"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// ingressConfig is the cluster-wide configuration that nodes need to serve HTTPS routes. It is
// immutable.
type ingressConfig struct {
	certificates []swarm.AssignedCertificate // sorted by first name
	challenges   []swarm.ChallengeAnswer     // ACME challenge responses, sorted by token
	balancers    []string                    // sorted
	floatingIPs  []swarm.FloatingIP
	apiRoutes    []swarm.APIRoute
}

func newIngressConfig(view *store.View, now time.Time) *ingressConfig { // the log's clock does not advance while idle
	all := view.Certificates()
	cluster, _ := view.Cluster()
	h := &ingressConfig{certificates: swarm.AssignCertificates(all, now), balancers: cluster.Settings.Balancers}
	h.apiRoutes = apiRoutes(view)
	if cluster.FloatingIP.Address != "" {
		h.floatingIPs = []swarm.FloatingIP{cluster.FloatingIP}
	}
	for _, certificate := range all {
		if certificate.Order != nil {
			h.challenges = append(h.challenges, certificate.Order.Answers...)
		}
	}
	slices.SortFunc(h.challenges, func(a, b swarm.ChallengeAnswer) int { return cmp.Compare(a.Token, b.Token) })
	return h
}

// refreshHosts updates the ingress configuration and, if it changed, marks every session as stale.
// The caller must hold d.mu.
func (d *Dispatcher) refreshHosts(view *store.View) {
	next := newIngressConfig(view, time.Now())
	if reflect.DeepEqual(next, d.hosts) {
		return
	}
	d.hosts = next
	for _, s := range d.sessions {
		s.markStale()
	}
}

func servesRoutes(view *store.View, node swarm.Node) bool {
	cluster, _ := view.Cluster()
	return cluster.Settings.AnswersHostNames(node)
}

// fill adds the ingress configuration to an assignment if the session's node serves routes.
func (h *ingressConfig) fill(s *session, a *swarm.Assignment) {
	if s.level >= swarm.IngressLevel { // nodes without routes can be voters
		a.FloatingIPs = h.floatingIPs
	}
	if s.level >= swarm.VariablesLevel && s.routes {
		a.APIRoutes = h.apiRoutes
	}
	if s.level >= routesLevel && s.routes {
		a.Certificates, a.Answers, a.Balancers = h.certificates, h.challenges, h.balancers
	}
}

// hasCertificate reports whether content is the digest of a certificate that is assigned to nodes.
func (h *ingressConfig) hasCertificate(content swarm.Digest) bool {
	return slices.ContainsFunc(h.certificates, func(c swarm.AssignedCertificate) bool { return c.Content == content })
}
