package manager

import (
	"context"
	"errors"
	"log/slog"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/develop/hostmounts"
	"github.com/gitswarm/gitswarm/manager/admission"
	"github.com/gitswarm/gitswarm/manager/allocator"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/cluster"
	"github.com/gitswarm/gitswarm/manager/internal/imagepush"
	"github.com/gitswarm/gitswarm/manager/members"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

var errNoStack = errors.New("stack not found; see `gitswarm status -a`")

// Config is what a Manager is made of.
type Config struct {
	Node     swarm.NodeID     // required
	Founding *swarm.Cluster   // optional: a cluster that begins here, for a log that does not know it yet
	Store    *store.Store     // required
	Blobs    *blobs.Blobs     // required
	Registry *registry.Client // required
	Syncer   *gitsync.Syncer  // required
	Agents   Agents           // required
	Peers    Peers            // optional: the other managers; nil where this one is alone
	Secrets  Secrets          // optional: without it, stacks with encrypted files are refused
	Backups  Backups          // optional: without it, volumes are not backed up
	Hosts    Hosts            // optional: without it, host names have no certificates
	Feedback Feedback         // optional: without it, no forge is told what became of commits
	Reviews  Reviews          // optional: without it, nothing is done for pull requests by itself
	Previews Previews         // optional: without it, previews of pull requests do not end by themselves
	Limits   compose.Limits   // optional
	Grants   []swarm.Grant    // of the cluster's configuration; they replace those in the log
	Pool     allocator.Pool   // optional
	Build    string           // of gitswarm; optional: without it, what other builds read is not compared
	Log      *slog.Logger     // optional

	APIListen string // optional: host:port of the users' API, which no stack may publish

	RestoredImages string // optional: the directory in which package restore leaves pushed images
	DataDir        string // optional: of this host's node; without it, volumes do not start with the directories of `gitswarm up`

	// CopyHostDirectory is optional, and needs DataDir. It has this host's node fill a new volume.
	CopyHostDirectory func(context.Context, swarm.StackName, hostmounts.Seed) error
}

// Agents are the nodes' daemons.
type Agents interface {
	// Upgrade asks a node about a build of the daemon, or has it install one.
	Upgrade(context.Context, swarm.NodeID, swarm.UpgradeRequest) (swarm.UpgradeAnswer, error)
}

// Backups back up the volumes of stacks.
type Backups interface {
	// Lead makes backups and restores them while this manager leads, until ctx ends.
	// Contents reads a rendered stack; users finds the live tasks on a node that mount volumes.
	Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error),
		users func(*store.View, swarm.NodeID, []swarm.VolumeID) []swarm.Task) error
}

// Hosts keeps the certificates of host names.
type Hosts interface {
	Lead(ctx context.Context) error // while this manager leads, until ctx ends
}

// Feedback tells forges what became of commits.
type Feedback interface {
	Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) error // likewise
}

// Reviews comments on pull requests, and runs previews of them.
type Reviews interface {
	Lead(ctx context.Context, contents func(context.Context, swarm.Digest) (*swarm.Stack, error)) error // likewise
	Announce(swarm.SourceID)                                                                            // its forge has something new
}

// Admission is what package admission has.
//
// Deprecated: use admission.Control.
type Admission = admission.Control

// Previews ends previews of pull requests that have had their time.
type Previews interface {
	Lead(ctx context.Context) error // while this manager leads, until ctx ends
}

// The commands of operators that are no matter of stacks are carried out by these, whose
// methods are also Manager's.
type (
	shared       = cluster.Controller
	nodes        = members.Nodes
	repositories = sources.Sources
)

// Manager is one manager of a cluster. It carries out what operators ask for, and
// leads the cluster whenever it is the leader. The zero value is of no use: see New.
type Manager struct {
	*renderer
	*shared
	*nodes
	*repositories
	volumeCommands
	siteControl
	watches *sources.Watches
	pusher  *imagepush.Pusher

	upgrading  chan struct{} // of capacity 1: whoever upgrades nodes holds it
	predicting chan struct{} // of capacity 1: PlanOutage holds it, which bounds the memory and CPU of simulations
}

// New makes a manager over an open store.
func New(config Config) (*Manager, error) {
	if config.Log == nil {
		config.Log = slog.New(slog.DiscardHandler)
	}
	rules, err := placement.BuiltinRules()
	if err != nil {
		return nil, err
	}
	state, err := newClusterState(config)
	if err != nil {
		return nil, err
	}
	watched := sources.Config{Store: config.Store, Blobs: config.Blobs, Syncer: config.Syncer}
	if config.Reviews != nil {
		watched.Announced = config.Reviews.Announce
	}
	repositories, watches := sources.New(watched)
	m := &Manager{
		renderer: &renderer{clusterState: state, rules: rules, loader: compose.Loader{Limits: config.Limits}},
		shared:   cluster.New(config.Store), nodes: members.NewNodes(config.Store), volumeCommands: state.volumes,
		repositories: repositories, watches: watches, upgrading: make(chan struct{}, 1), predicting: make(chan struct{}, 1),
	}
	config.Store.SetAdmission(m.admit)
	m.pusher = &imagepush.Pusher{Store: config.Store, Images: state.images}
	m.siteControl = m.newSiteControl()
	m.setUpImageUpdates()
	return m, nil
}

// Run leads whenever this manager is the leader, until ctx ends.
func (m *Manager) Run(ctx context.Context) {
	inTerms(ctx, m.store.Leading(), m.leads, m.lead, func(err error) {
		m.log.Error("leader loop failed; retrying", "err", err)
	})
}

// optionalControllers returns the controllers of the optional features that are set in Config.
func (l *leader) optionalControllers() (all []controller.Controller) {
	c := &l.config
	add := func(name string, lead func(context.Context) error) { all = append(all, controller.Wrap(name, lead)) }
	if c.Backups != nil {
		add("backups", func(ctx context.Context) error { return c.Backups.Lead(ctx, l.state.VolumeContent, l.mountedOn) })
	}
	if c.Hosts != nil {
		add("certificates", c.Hosts.Lead)
	}
	if cluster, _ := l.store.View().Cluster(); cluster.Rehearsal {
		return all // the original cluster reports to forges and sends the alerts
	}
	add("image-updates", l.updates.controller.Lead)
	if c.Feedback != nil {
		add("commit-statuses", func(ctx context.Context) error { return c.Feedback.Lead(ctx, l.content) })
	}
	if c.Reviews != nil {
		add("pull-requests", func(ctx context.Context) error { return c.Reviews.Lead(ctx, l.content) })
	}
	if c.Previews != nil {
		add("previews", c.Previews.Lead)
	}
	return all
}

// leads reports whether this manager is the leader, as far as it knows.
func (m *Manager) leads() bool {
	leader, known := m.store.Leader()
	return known && leader.Node == m.config.Node
}
