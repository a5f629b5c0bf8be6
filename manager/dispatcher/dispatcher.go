// Package dispatcher sends each node its assignment and receives the statuses of its
// tasks. It runs on every manager:
//
//   - A follower serves agents from its own copy of the state, writes their reports
//     into the log, and sends the leader heartbeats with the nodes that it has heard.
//     When it loses contact with the leader it ends its sessions, and the agents
//     connect to another manager.
//   - The leader also notices nodes that are down, and when a draining task has left
//     every load balancer.
//
// Agents fetch from it the blobs that their tasks name. Logs, processes and usage of
// a node can be asked for at any manager. The package decides nothing: it places and
// stops no task, and writes only what agents report.
package dispatcher

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/internal/leases"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Store is the cluster's state and log, as this manager has it.
type Store interface {
	View() *store.View
	Propose(context.Context, store.Command) (index uint64, err error)
	Subscribe() *store.Subscription
	Confirm(context.Context) error
	Leader() (store.Member, bool)
	Members() []store.Member
	LastContact() time.Time
}

// Blobs reads content by its digest.
type Blobs interface {
	Get(context.Context, swarm.Digest) ([]byte, error)
}

// Peers reaches the dispatchers of other managers.
type Peers interface {
	Beat(ctx context.Context, address string, beat wire.Beat) (wire.BeatReply, error)
	Relay(ctx context.Context, address string) (wire.Relayed, error)
	GrantLeases(ctx context.Context, address string, request wire.LeaseRequest) (wire.LeaseResponse, error)
	ConnectImagePeer(ctx context.Context, address string, request wire.ImagePeerRequest) (wire.ImagePeerResponse, error)
}

// Config is what a Dispatcher needs.
type Config struct {
	Local swarm.NodeID // required: this manager's node
	Store Store        // required
	Blobs Blobs        // required
	Peers Peers        // optional: nil where this manager is alone

	// Registries returns how to reach a registry. Optional.
	Registries func(ctx context.Context, host string) (swarm.RegistryAccess, error)
	// Manifests returns the cached manifests of an image. Optional.
	Manifests func(image swarm.Digest) map[swarm.Digest][]byte

	Log       *slog.Logger            // optional
	Heartbeat time.Duration           // optional: instead of what the cluster's settings say
	Role      string                  // optional: of a node that is new and shows no certificate; "manager" unless set
	Plain     func(swarm.NodeID) bool // optional: nodes that may come without a certificate, by a socket or pipe; Local alone unless set
}

// defaultHeartbeat and leastHeartbeat are ClusterSettings.Heartbeat's.
const (
	defaultHeartbeat = 800 * time.Millisecond
	leastHeartbeat   = 100 * time.Millisecond
)

// Dispatcher serves agents, and other managers' dispatchers.
type Dispatcher struct {
	*streams // logs, processes, usage and upgrades of nodes, from any manager

	config    Config
	log       *slog.Logger
	specs     specs
	admission *admission
	contact   *contact
	reports   *reports
	urgent    chan struct{}      // the next heartbeat should not wait
	recheck   chan struct{}      // the failure detector should not wait
	refreshes chan chan struct{} // requests to bring view up to date; each is closed when that is done
	wanted    *wakeQueue
	leases    leases.Table

	mu       sync.Mutex
	began    time.Time // Run
	settings agentSettings
	ready    chan struct{} // closed once view is set
	view     *store.View   // that stacks was made from
	stacks   stackIndex
	nodes    *nodeList
	hosts    *ingressConfig
	down     map[swarm.NodeID]bool
	sessions map[swarm.NodeID]*session
	byID     map[string]*session
	changed  chan struct{} // closed and replaced whenever a session begins on any manager
	unsent   pendingBeat   // for the next heartbeat to the leader
	term     *term         // nil while another leads
	alone    bool          // see setAlone
	clock    clockReading
}

// agentSettings are sent to every agent.
type agentSettings struct {
	cluster   string
	heartbeat time.Duration
	managers  []string // host:port, sorted
	issuer    string   // of certificates that are good
	version   uint64   // of the cluster row that this is from
}

// New returns a dispatcher that serves nobody yet.
func New(config Config) *Dispatcher {
	config.Role = cmp.Or(config.Role, swarm.RoleManager)
	if config.Plain == nil {
		config.Plain = func(node swarm.NodeID) bool { return node == config.Local }
	}
	log := cmp.Or(config.Log, slog.New(slog.DiscardHandler))
	d := &Dispatcher{
		config:    config,
		log:       log,
		contact:   newContact(),
		reports:   newReports(config.Store, log),
		urgent:    make(chan struct{}, 1),
		recheck:   make(chan struct{}, 1),
		refreshes: make(chan chan struct{}),
		wanted:    &wakeQueue{store: config.Store, log: log, stacks: make(chan []swarm.StackName, 16)},
		settings:  agentSettings{heartbeat: cmp.Or(config.Heartbeat, defaultHeartbeat)},
		ready:     make(chan struct{}),
		stacks:    newStackIndex(),
		nodes:     new(nodeList),
		hosts:     new(ingressConfig),
		down:      make(map[swarm.NodeID]bool),
		sessions:  make(map[swarm.NodeID]*session),
		byID:      make(map[string]*session),
		changed:   make(chan struct{}),
		unsent:    pendingBeat{heard: make(map[swarm.NodeID]bool)},
	}
	raft := extendStore(config.Store)
	d.leases.Log = raft
	raft.SetPresence(d.hasHeard)
	d.admission = &admission{
		local: config.Local, store: config.Store, role: config.Role, log: log,
		heartbeat: d.heartbeat, firstClaims: make(map[swarm.NodeID]firstAsked),
	}
	d.streams = &streams{
		store: config.Store, raft: raft, peers: config.Peers,
		agents: d, authorize: d.authorize, awaited: make(map[string]*attached),
	}
	return d
}

// Run keeps sessions, of whatever listeners, up to date until ctx ends, which
// is not an error. It is called once.
func (d *Dispatcher) Run(ctx context.Context) error {
	d.mu.Lock()
	d.began = time.Now()
	d.mu.Unlock()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return d.follow(ctx) })
	group.Go(func() error { return d.watch(ctx) })
	group.Go(func() error { return d.reports.run(ctx) })
	group.Go(func() error { return d.proposeStates(ctx) })
	group.Go(func() error { return d.reportToLeader(ctx) })
	group.Go(func() error { return d.wanted.run(ctx) })
	if err := group.Wait(); err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("dispatch: %w", err)
	}
	return nil
}

// follow keeps the parts of stacks up to date with the state, and notifies sessions.
func (d *Dispatcher) follow(ctx context.Context) error {
	changes := d.config.Store.Subscribe()
	defer changes.Close()
	var requested chan struct{}
	var incomplete incompleteStacks
	var again []swarm.StackName
	for {
		touched, view, more := d.collect(changes)
		touched.Stacks, again = append(touched.Stacks, again...), nil
		if !touched.Empty() || requested != nil {
			incomplete.add(d.refresh(ctx, view, touched))
		}
		if requested != nil {
			close(requested)
			requested = nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-more:
		case requested = <-d.refreshes:
		case <-incomplete.due:
			again = incomplete.take()
		}
	}
}

// awaitView returns once view has reached an index that the store has applied. The view lags
// during a refresh, and stays behind entries that concern no node.
func (d *Dispatcher) awaitView(ctx context.Context, index uint64) error {
	d.mu.Lock()
	reached := d.view.Index() >= index
	d.mu.Unlock()
	if reached {
		return nil
	}
	done := make(chan struct{})
	for requests := d.refreshes; ; {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case requests <- done:
			requests = nil
		case <-done:
			return nil
		}
	}
}

// collect returns what was touched and a view with just that in it, neither more
// nor less: an index that is told to an agent, or acknowledged by one, has to
// mean all that the log has up to there.
func (d *Dispatcher) collect(changes *store.Subscription) (touched store.Touched, view *store.View, more <-chan struct{}) {
	for {
		var next store.Touched
		next, more = changes.Take()
		touched = store.Touched{
			Everything: touched.Everything || next.Everything, Hosts: touched.Hosts || next.Hosts, Index: next.Index, Changed: next.Changed,
			Stacks: append(touched.Stacks, next.Stacks...), Nodes: append(touched.Nodes, next.Nodes...),
			Sources: append(touched.Sources, next.Sources...), // they count towards Changed, which Follow waits for
		}
		if view = d.config.Store.View(); view.Index() == touched.Index {
			return touched, view, more
		}
		runtime.Gosched() // the log is about to tell what it has just applied
	}
}

// refresh makes new parts of what was touched, and marks them for the sessions
// that they affect. Nothing else writes d.stacks, so it is read here
// without the lock. It returns the stacks with a task whose spec could not be read.
func (d *Dispatcher) refresh(ctx context.Context, view *store.View, touched store.Touched) (incomplete []swarm.StackName) {
	stacks, nodes := d.touched(view, touched)
	drawn := make(map[swarm.StackName]stackParts, len(stacks))
	for stack := range stacks {
		facts := func(spec swarm.Digest) Facts {
			read := d.read(ctx, spec)
			if read.missing {
				incomplete = append(incomplete, stack)
			}
			return read.Facts
		}
		drawn[stack] = d.withDepths(ctx, view, stack, withPreview(view, stack, newStackParts(view, stack, facts)))
	}

	d.mu.Lock()
	defer d.mu.Unlock()
	d.view = view
	for _, node := range nodes {
		d.noteNode(view, node)
	}
	for stack, s := range drawn {
		d.markChanged(stack, d.stacks.replace(stack, s))
		d.term.noteDrains(touched.Changed, stack, s.draining)
	}
	for _, node := range nodes {
		d.sessions[node].markStale()
	}
	if slices.ContainsFunc(nodes, func(id swarm.NodeID) bool { return d.nodes.differs(view, id) }) {
		d.nodes = d.nodes.replace(dataPaths(view))
		for _, s := range d.sessions {
			s.markStale()
		}
	}
	if touched.Hosts || touched.Everything || d.hosts.apiManagersChanged(view, nodes) {
		d.refreshHosts(view)
	}
	d.reportDrained()
	if len(d.stacks.draining) > 0 {
		d.flushBatches()
		d.reportSoon()
	}
	select {
	case <-d.ready:
	default:
		close(d.ready)
	}
	return incomplete
}

// markStale notes that volumes or nodes may have changed for the session, if there is one.
func (s *session) markStale() {
	if s != nil {
		s.stale = true
		s.notify()
	}
}

// touched lists what to compute again: with a node that goes down or comes back,
// the stacks that have tasks on it; with a network that changes, those that have
// services on it.
func (d *Dispatcher) touched(view *store.View, touched store.Touched) (map[swarm.StackName]bool, []swarm.NodeID) {
	stacks, nodes := make(map[swarm.StackName]bool), touched.Nodes
	for _, stack := range touched.Stacks {
		stacks[stack] = true
	}
	addPreviewStacks(view, touched, stacks)
	if stacks[""] { // networks of the cluster: what they are decides where connections to a task enter
		for network := range d.stacks.parts[""].networkIDs() {
			maps.Copy(stacks, d.stacks.usedBy[network])
		}
	}
	if touched.Everything {
		for stack := range d.stacks.parts {
			stacks[stack] = true
		}
		for _, record := range view.Stacks() {
			stacks[record.Name] = true
		}
		stacks[""] = true // the networks of the cluster
		for _, node := range view.Nodes() {
			nodes = append(nodes, node.ID)
		}
	}

	for stack := range maps.Clone(stacks) {
		for _, network := range view.NetworksOf(stack) {
			if !slices.Contains(d.stacks.parts[stack].networks, assignedNetwork(view, network)) {
				maps.Copy(stacks, d.stacks.usedBy[network.ID])
			}
		}
	}
	for _, id := range nodes {
		node, _ := view.Node(id)
		if d.down[id] != (node.State == swarm.NodeDown) {
			for _, task := range view.TasksOn(id) {
				stacks[task.Service.Stack()] = true
			}
		}
	}
	return stacks, nodes
}

// noteNode notes what the state says of a node. The caller holds mu.
func (d *Dispatcher) noteNode(view *store.View, id swarm.NodeID) {
	node, known := view.Node(id)
	s := d.sessions[id]
	switch {
	case !known:
		delete(d.down, id)
		if _, since := d.config.Store.View().Node(id); s != nil && !since { // it did not join after this view
			s.end(wire.ErrRemoved)
		}
	case node.State == swarm.NodeDown:
		d.down[id] = true
	default:
		delete(d.down, id)
	}
	if known && s != nil {
		s.checkCertificate(node, d.settings.issuer)
		if s.routes != servesRoutes(view, node) {
			s.end(errRoutes) // the next session begins at once, with all that it needs
		}
	}
	d.term.observeNode(id, node, known)
}

// markChanged marks a stack as changed for the sessions that it affects. The
// caller holds mu.
func (d *Dispatcher) markChanged(stack swarm.StackName, whom affected) {
	for node, stacks := range whom.moved {
		if s := d.sessions[node]; s != nil {
			for around := range stacks {
				s.markChanged(around)
			}
		}
	}
	mark := (*session).markChanged
	if whom.batched {
		mark = (*session).markBatched
	}
	if whom.allNodes {
		for _, s := range d.sessions {
			mark(s, stack)
		}
		return
	}
	for node := range whom.nodes {
		if s := d.sessions[node]; s != nil {
			mark(s, stack)
		}
	}
}
