// Package assemble constructs a manager's components, wires them together and runs them until one
// fails. Both the daemon and the cluster simulation use it, so it opens no ports and loads no
// certificates: the caller supplies connections, directories, disk and clock.
package assemble

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path/filepath"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/kv/operator"
	kvserver "github.com/gitswarm/gitswarm/internal/kv/server"
	"github.com/gitswarm/gitswarm/internal/site"
	"github.com/gitswarm/gitswarm/internal/util/netutil/retryafter"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/feedback"
	"github.com/gitswarm/gitswarm/manager/notify"
	"github.com/gitswarm/gitswarm/manager/peers"
	"github.com/gitswarm/gitswarm/manager/pullrequests"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/secrets"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/manager/volumebackup"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config configures a manager. Each component has its own nested Config. [Manager] completes those
// with the node ID and the references to other components.
type Config struct {
	Store      store.Config                                   // required: Dir, Node, Keyring, Address
	Peers      peers.Config                                   // required
	BlobsDir   string                                         // required
	Registry   func(RegistryLookup) (*registry.Client, error) // required
	Dispatcher dispatcher.Config                              // optional
	Leader     manager.Config                                 // required: Syncer
	Secrets    secrets.Provider                               // optional: provider of external secrets that are not set in the cluster
	Records    certificates.Records                           // optional: creates DNS records for wildcard certificates
	Forges     http.RoundTripper                              // optional: reaches the APIs of forges
	Log        *slog.Logger                                   // optional
}

// RegistryLookup looks up the cluster's credentials and connection settings for a registry.
type RegistryLookup = func(ctx context.Context, host string) (swarm.RegistryAccess, error)

// Parts holds the components of an open manager.
type Parts struct {
	Peers      *peers.Peers
	Store      *store.Store
	Blobs      *blobs.Blobs
	Dispatcher *dispatcher.Dispatcher
	Leader     *manager.Manager
	Secrets    *secrets.Keyholder
	Backups    *volumebackup.Controller
	Hosts      *certificates.Renewer
	News       *notify.Notifier
	Previews   *pullrequests.Runner
	KV         *kvserver.Server

	Controllers *controller.Monitor

	log      *slog.Logger
	reviewer *feedback.Reviewer
}

// Manager opens and wires a manager's components. On error, it closes the ones it has opened.
func Manager(c Config) (_ *Parts, err error) {
	p := &Parts{Peers: peers.New(c.Peers), Controllers: new(controller.Monitor), log: cmp.Or(c.Log, slog.New(slog.DiscardHandler))}
	defer func() {
		if err != nil {
			p.Close()
		}
	}()
	node := c.Store.Node
	c.Store.Peers, c.Store.Log = p.Peers, c.Log
	if p.Store, err = store.Open(c.Store); err != nil {
		return nil, err
	}
	p.KV = kvserver.New(p.Store, p.log)
	p.Blobs, err = blobs.New(blobs.Config{
		Dir: c.BlobsDir, Keyring: c.Store.Keyring, Log: c.Log,
		Peers: func() []blobs.Peer { return p.Peers.Blobs(node, p.Store) },
	})
	if err != nil {
		return nil, err
	}

	lookup := manager.RegistryAccess(p.Store, p.Blobs)
	if c.Leader.Registry, err = c.Registry(lookup); err != nil {
		return nil, err
	}
	c.Dispatcher.Local, c.Dispatcher.Store, c.Dispatcher.Blobs, c.Dispatcher.Peers = node, p.Store, p.Blobs, p.Peers
	c.Dispatcher.Registries, c.Dispatcher.Log = lookup, c.Log
	c.Dispatcher.Manifests = c.Leader.Registry.Manifests
	p.Dispatcher = dispatcher.New(c.Dispatcher)
	c.Leader.Node, c.Leader.Store, c.Leader.Blobs, c.Leader.Agents, c.Leader.Peers = node, p.Store, p.Blobs, p.Dispatcher, p.Peers
	c.Leader.Log = c.Log
	c.Leader.RestoredImages = filepath.Join(c.BlobsDir, restore.ImagesDir)
	p.Secrets = secrets.New(secrets.Config{
		Store: p.Store, Blobs: p.Blobs, Commits: c.Leader.Syncer,
		Changed: func(ctx context.Context, of store.ExternalSecret, by string) error {
			return p.Leader.SecretChanged(ctx, of, by)
		},
		Elsewhere: c.Secrets,
		Used:      func(ctx context.Context) ([]store.ExternalSecret, error) { return p.Leader.ExternalSecrets(ctx) },
	})
	p.Backups = volumebackup.New(volumebackup.Config{Store: p.Store, Nodes: p.Dispatcher, Blobs: p.Blobs, Log: p.log})
	p.Hosts = certificates.New(certificates.Config{
		Store: p.Store, Blobs: p.Blobs, Nodes: p.Dispatcher, Records: c.Records, Log: p.log,
		Settings: func(view *store.View) swarm.CertificateSettings {
			cluster, _ := view.Cluster()
			return cluster.Settings.Certificates
		},
	})
	c.Leader.Secrets, c.Leader.Backups, c.Leader.Hosts = p.Secrets, p.Backups, routeCertificates{p.Hosts}
	p.News = notify.New(notify.Config{Store: p.Store, Log: p.log, Keyspaces: operator.New(p.Store, p.KV).Usage})
	forges := feedback.Config{Store: p.Store, Blobs: p.Blobs, Commits: c.Leader.Syncer, Secrets: p.Secrets, Log: p.log}
	forges.Client = site.FencedTransport{
		Inner: &retryafter.Transport{Inner: cmp.Or(c.Forges, http.DefaultTransport)}, // shared, so that all sources back off from a rate-limited forge
		Check: func(ctx context.Context) error { return p.Leader.CheckCurrent(ctx) },
	}
	c.Leader.Feedback = reporters{feedback.New(forges), p.News}
	p.Previews = pullrequests.New(pullrequests.Config{Store: p.Store, Blobs: p.Blobs, Git: c.Leader.Syncer, Secrets: p.Secrets, Log: p.log, Requests: p.Dispatcher})
	p.Previews.MergeBase, p.Previews.InBranch = c.Leader.Syncer.MergeBase, c.Leader.Syncer.InBranch
	p.Previews.Supersedes = c.Leader.Syncer.Supersedes
	p.Previews.FetchRevision, p.Previews.Command = c.Leader.Syncer.FetchRevision, p.Dispatcher.Command
	reviewer := feedback.NewReviewer(forges, p.Previews)
	reviewer.Links, p.reviewer = p.Previews, reviewer
	c.Leader.Previews, c.Leader.Reviews = p.Previews, reviewer
	p.Leader, err = manager.New(c.Leader)
	p.Previews.Stacks, reviewer.Planner, p.Backups.Runs = p.Leader, p.Leader, p.Leader
	return p, err
}

// reporters publishes deployment results, both to forges and as notifications.
type reporters struct {
	forges   *feedback.Reporter
	notifier *notify.Notifier
}

func (t reporters) Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) error {
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return t.forges.Lead(ctx, contents) })
	group.Go(func() error { return t.notifier.LeadWith(ctx, contents) })
	return group.Wait()
}

// routeCertificates obtains TLS certificates for the routes of all services.
type routeCertificates struct{ *certificates.Renewer }

func (h routeCertificates) Lead(ctx context.Context) error {
	return h.Renewer.Lead(ctx, func(_ context.Context, view *store.View) ([]string, error) {
		return certificates.ClusterHosts(view), nil
	})
}

// ServeConfig holds the listeners and services that a manager runs with.
type ServeConfig struct {
	Agents   net.Listener                   // optional: for the local agent, which presents no certificate
	Nodes    net.Listener                   // required: for all nodes, including other managers
	Services wire.Services                  // optional: admission of nodes; Run fills in Agents and Managers
	Seek     func(context.Context) []string // optional: returns additional addresses at which to look for managers
}

// Run serves until a component fails or ctx is canceled, which is not an error. The caller must
// call Close afterwards.
func (p *Parts) Run(ctx context.Context, s ServeConfig) error {
	s.Services.Agents = p.Dispatcher
	s.Services.Managers = peers.Answers{Sessions: p.Dispatcher, Store: p.Store, Content: p.Blobs, Keeper: p.Leader}
	if s.Seek == nil {
		s.Seek = func(context.Context) []string { return nil }
	}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return p.waitForStoreFailure(ctx) })
	group.Go(func() error { p.Leader.Run(p.Controllers.Observe(ctx)); return nil })
	group.Go(func() error { return p.Dispatcher.Run(ctx) })
	group.Go(func() error { return p.KV.Run(ctx) })
	group.Go(func() error { p.Peers.Seek(ctx, p.Store, s.Seek); return nil })
	group.Go(func() error { return wire.Serve(ctx, s.Nodes, s.Services) })
	if s.Agents != nil {
		group.Go(func() error { return wire.Serve(ctx, s.Agents, wire.Services{Agents: p.Dispatcher}) })
	}
	return group.Wait()
}

// waitForStoreFailure blocks until the store fails permanently or ctx is canceled. A manager that
// cannot write its Raft log must stop.
func (p *Parts) waitForStoreFailure(ctx context.Context) error {
	select {
	case err := <-p.Store.Failed():
		return fmt.Errorf("write Raft log: %w", err)
	case <-ctx.Done():
		return nil
	}
}

// Close closes the open components, each before its dependencies.
func (p *Parts) Close() {
	if p.Store != nil {
		p.logCloseError("raft log", p.Store.Close())
	}
	if p.Blobs != nil {
		p.logCloseError("blob store", p.Blobs.Close())
	}
	p.logCloseError("connection to other managers", p.Peers.Close())
}

func (p *Parts) logCloseError(part string, err error) {
	if err != nil {
		p.log.Warn("failed to close manager component", "part", part, "err", err)
	}
}
