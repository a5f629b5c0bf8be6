// Package certificates obtains and renews TLS certificates for the host names of routes. A
// certificate is either issued by an ACME CA such as Let's Encrypt (RFC 8555) or supplied by an
// operator (a custom certificate). Until a host has one of these, it uses a certificate from the
// cluster's internal CA.
//
// Only the leader places orders. Their progress is stored in the Raft log, so a new leader resumes
// them. Private keys are stored encrypted. The package does not terminate TLS; nodes do that, with
// the certificates that swarm.AssignCertificates selects.
//
// See DESIGN.md for the design rationale.
package certificates

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Blobs is an encrypted, content-addressed store.
type Blobs interface {
	PutSecret(ctx context.Context, data []byte) (swarm.Digest, error)
	Get(ctx context.Context, digest swarm.Digest) ([]byte, error)
}

// Nodes represents the nodes that serve HTTP routes and HTTP-01 challenges.
type Nodes interface {
	// Reached blocks until every node that is up has applied the state at index.
	Reached(ctx context.Context, index uint64) error
}

// Records manages TXT records for DNS-01 challenges, which validate names that cannot be validated
// on port 80.
type Records interface {
	// Set adds a TXT record, which need not have propagated when it returns. The same record, or
	// others with the same name, may already exist.
	Set(ctx context.Context, name, value string) error
	Remove(ctx context.Context, name, value string) error
}

// Config holds the dependencies of a Renewer.
type Config struct {
	Store   *store.Store // required
	Blobs   Blobs        // required
	Nodes   Nodes        // required
	Records Records      // optional; needed for wildcard certificates
	Log     *slog.Logger // required

	Settings func(*store.View) swarm.CertificateSettings // required
}

// Renewer obtains and renews certificates for host names.
type Renewer struct {
	Config

	authorityFor func(swarm.CertificateSettings) authority
	hostsOf      func(*store.View) []string

	reconcileMu sync.Mutex // excludes reconcile during a removal, whose fallback certificates it would drop
	issuerMu    sync.Mutex // held across the read-modify-write of an issuer

	propagation propagation
}

// New returns a Renewer. It orders no certificates until Lead is called.
func New(config Config) *Renewer {
	return &Renewer{Config: config, authorityFor: newAuthority, hostsOf: ClusterHosts}
}

// Hosts returns the host names that routes serve over HTTPS.
type Hosts = func(context.Context, *store.View) ([]string, error)

// term holds a Renewer's state for one leadership term.
type term struct {
	*Renewer
	running sync.WaitGroup

	mu        sync.Mutex
	inFlight  map[string][]string // names being ordered, by certificate ID
	orderDone controller.Signal
	clients   map[string]client // keyed by directory URL
}

// wallClock returns the real time, which certificates and CAs use. The cluster's clock may run
// ahead of it.
func wallClock() time.Time { return time.Now().UTC() }

// minReconcileInterval throttles reconciliation, because task updates change the cluster state
// constantly.
const minReconcileInterval = time.Second

// Lead orders and renews certificates until ctx is done. The next leader resumes any unfinished
// orders.
func (r *Renewer) Lead(ctx context.Context, hosts Hosts) error {
	t := &term{Renewer: r, inFlight: make(map[string][]string), orderDone: controller.NewSignal(), clients: make(map[string]client)}
	defer t.running.Wait()
	reconcile := func(ctx context.Context, _ controller.Request) (time.Time, error) {
		nextRun, err := t.reconcile(ctx, hosts)
		if err != nil {
			return time.Time{}, err
		}
		return r.Store.Now().Add(max(nextRun.Sub(wallClock()), minReconcileInterval)), nil
	}
	return controller.Run(ctx, r.Log, controller.PollLater("renewal-info", renewalInfoInterval, t.pollRenewalInfo),
		controller.Controller{Name: "certificates", Store: r.Store, Wake: t.orderDone, Debounce: minReconcileInterval, Reconcile: reconcile})
}

// reconcile runs one reconciliation pass and returns when the next one is due.
func (t *term) reconcile(ctx context.Context, hosts Hosts) (nextRun time.Time, err error) {
	t.reconcileMu.Lock()
	defer t.reconcileMu.Unlock()
	view, now := t.Store.View(), wallClock()
	if !t.Store.Speaks(store.CertificatesLevel) {
		return now.Add(time.Minute), nil // a manager on an older build could not decode the log entries
	}
	wanted, err := hosts(ctx, view)
	if err != nil {
		return now, err
	}
	if err := t.reloadSecrets(ctx, view); err != nil {
		return now, err
	}
	authority := t.authorityFor(t.Settings(view))
	plan := t.decide(authority, wanted)
	if err := t.applyChanges(ctx, plan); err != nil {
		return now, err
	}
	if err := t.sign(ctx, plan.sign); err != nil {
		return now, err
	}
	if len(plan.update)+len(plan.sign) > 0 { // replan so that orders use the records just written
		plan = t.decide(authority, wanted)
	}
	if plan.newOrders > 0 {
		if err := t.reserveOrders(ctx, authority, plan.newOrders); err != nil {
			return now, err
		}
	}
	for _, request := range plan.order {
		t.startOrder(ctx, authority, request)
	}
	return plan.nextRun, nil
}

func (t *term) decide(authority authority, hosts []string) plan {
	s := t.takeSnapshot(t.Store.View(), authority, hosts)
	s.inFlight = t.inFlightOrders()
	return decide(s)
}

func (r *Renewer) takeSnapshot(view *store.View, authority authority, hosts []string) snapshot {
	s := snapshot{now: wallClock(), hosts: normalizeHosts(hosts), certs: view.Certificates(), authority: authority, canUseDNS: r.Records != nil}
	issuer, _ := view.Issuer(authority.directory)
	s.spent, s.blockedUntil = issuer.Spent, issuer.Wait
	if !authority.useDNS {
		s.noHTTPReason = whyNoHTTP(view.Nodes())
	}
	return s
}

// currentSnapshot returns a snapshot of the current state for the host names of all routes.
func (r *Renewer) currentSnapshot() snapshot {
	view := r.Store.View()
	return r.takeSnapshot(view, r.authorityFor(r.Settings(view)), r.hostsOf(view))
}

// applyChanges stores the plan's updated certificates and deletes the ones it drops.
func (r *Renewer) applyChanges(ctx context.Context, plan plan) error {
	for _, c := range plan.update {
		if _, err := r.Store.Propose(ctx, store.Command{PutCertificate: &c}); err != nil && !errors.Is(err, store.ErrStale) {
			return err
		}
	}
	for _, c := range plan.drop {
		if _, err := r.Store.Propose(ctx, store.Command{DropCertificate: &c}); err != nil && !errors.Is(err, store.ErrStale) {
			return err
		}
	}
	return nil
}

func (t *term) inFlightOrders() map[string][]string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return maps.Clone(t.inFlight)
}
