// Package nodeagent makes one node run what its assignment says: assignment
// in, status out. It keeps a session with a manager, fetches what tasks need,
// converges containers and network, probes health, and serves logs, processes
// and usage to the manager that asks. It decides nothing about the cluster,
// starts no task that it was not given, never starts one twice, and acts on no
// assignment that did not come from a manager. Without a manager it goes on by
// the last assignment.
//
// The reasons for its design are in runtime/DESIGN.md.
package nodeagent

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/singleflight"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/hostwatch"
	"github.com/gitswarm/gitswarm/nodeagent/internal/routehealth"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config is what an Agent needs.
type Config struct {
	Node     swarm.NodeID                                                            // required
	Dir      string                                                                  // required: keeps the assignment, specs and statuses over restarts
	Backups  string                                                                  // required: the folder for backups of volumes
	DataDir  string                                                                  // optional: the daemon's data folder, where stacks that move here from Docker are noted
	Runtime  Runtime                                                                 // required
	Network  Network                                                                 // required
	Router   Router                                                                  // optional: answers HTTP by host name; without it this node serves no route
	HTTP     HTTP                                                                    // where Router listens
	Requests Requests                                                                // optional, with Router: what came by host name
	Keys     string                                                                  // required with Router: a folder in memory, for private keys of host names
	Dial     func(ctx context.Context, address string) (net.Conn, error)             // required: connects to a manager
	Managers []string                                                                // optional: addresses to begin with; those that managers tell are kept in Dir
	Nearby   func(ctx context.Context, cluster string, heard *wire.Discovered) error // optional: hears managers that announce themselves nearby, until ctx ends
	Own      func() string                                                           // optional: the address of this machine's own manager, tried first; "" while there is none
	Describe func() swarm.NodeDescription                                            // required: called every 10 s
	FullDisk func() string                                                           // optional: a directory on a disk that is low on space or filling up, or ""
	Papers   func() (role, issuer string)                                            // optional: what the node's certificate says
	Renew    func(context.Context) error                                             // optional: gets the node a new certificate
	Valid    func() bool                                                             // optional: whether the certificate is valid now; Renew is called in a session while it is
	RenewAt  func() time.Time                                                        // optional: when Renew is called though no manager asks for it
	Removed  func(address string)                                                    // optional: called whenever the manager there says that the cluster has removed this node
	Upgrade  Upgrade                                                                 // optional: looks at another build of the daemon, and installs it
	Restart  func()                                                                  // required with Upgrade: begins the daemon anew, as the build that was installed
	Direct   func(other swarm.NodeID) *tls.Config                                    // optional: secures a connection to another node; without it, volume data goes through the managers
	Log      *slog.Logger                                                            // optional
	Parallel int                                                                     // optional: images pulled, containers created, and containers started, at once; 8 unless set
	Upstream []string                                                                // optional: resolvers for containers; the host's unless set
	Boot     string                                                                  // optional: a file in memory, by which the node is known after a restart of its daemon; without it managers wait until they take the former agent for silent
	Rebooted bool                                                                    // optional: the machine has restarted since the agent last ran: what it was to run is started again

	Builder *Builder // optional: builds images

	Logs LogArchive // optional: without it, only the logs of existing containers can be read

	HostChecks hostChecks // optional

	History *usage.Recorder // optional: recent usage, which managers query

	// FloatingIP, if set, is called after each network update. It must not block.
	FloatingIP func(assigned []swarm.FloatingIP, proxyPorts []swarm.HostPort, problem string)
}

// Agent makes one node converge. Only Run acts.
type Agent struct {
	apiPort atomic.Uint32 // see SetAPIPort

	config    Config
	runtime   extendedRuntime
	router    routerExtras
	conns     connectionCounter
	log       *slog.Logger
	keep      *keeper
	outbox    *outbox
	link      *link
	passes    *passes
	saves     *saves
	creates   slots // apart from starts, so that containers start while others wait for the disk
	starts    slots
	pulls     slots
	queries   slots              // of the usage history
	flight    singleflight.Group // blobs on their way, by digest
	unsaved   unsavedBlobs
	tidy      chan struct{} // volumes or kept blobs may have to go
	renew     chan struct{} // a manager asks for a new certificate
	hostDirs  *hostwatch.Record
	rekey     chan struct{}      // managers have yet to hear of the node's new keys, or of who has its ports
	keys      []swarm.NodeKey    // of the last Set
	conflicts []network.Conflict // of the last Set

	routeHealth *routehealth.Monitor
	disk        diskUsage

	leaseWanted chan struct{} // a task waits for its first lease
	stopping    chan struct{} // the daemon is about to stop, see AnnounceRestart
	restarting  atomic.Bool   // likewise
	halted      atomic.Bool   // see swarm.NodeDescription.Halted

	routing   bool // the router has routes
	hostPorts hostPorts
	upstream  resolvers
	faults    loggedFaults
	pages     map[swarm.Digest][]byte // error and maintenance pages in the routing table
	served    servedState

	managers managers
	identity identity
	stamps   volumeStamps
	peers    imagePeers
	syncs    volumeSyncs
	images   imageMeter

	life     context.Context                    // of Run
	working  sync.WaitGroup                     // goroutines other than workers
	running  sync.WaitGroup                     // workers
	writers  sync.Mutex                         // makes checking for other writers and starting one atomic; taken before mu
	embedded map[swarm.ServiceID]embeddedServer // guarded by writers

	mu      sync.Mutex
	held    wire.Held
	heard   bool // a manager has spoken since Run began
	workers map[swarm.TaskID]*worker

	workerLife context.Context // ends with life, or earlier if the host shuts down
	endWorkers context.CancelFunc
}

// New returns an agent at rest.
func New(config Config) *Agent {
	parallel := cmp.Or(config.Parallel, 8)
	a := &Agent{
		config:   config,
		runtime:  extendRuntime(config.Runtime),
		router:   extend[routerExtras](config.Router, minimal{}),
		conns:    extend[connectionCounter](config.Network, minimal{}),
		log:      cmp.Or(config.Log, slog.New(slog.DiscardHandler)),
		keep:     &keeper{dir: config.Dir},
		hostDirs: hostwatch.New(filepath.Join(config.Dir, "host_directories.json")),
		outbox:   newOutbox(),
		link:     newLink(),
		passes:   newPasses(),
		saves:    &saves{record: record{dir: config.Dir}, dirty: make(chan struct{}, 1)},
		creates:  newSlots(parallel),
		starts:   newSlots(parallel),
		pulls:    newSlots(parallel),
		queries:  newSlots(maxHistoryQueries),
		tidy:     make(chan struct{}, 1),
		renew:    make(chan struct{}, 1),
		rekey:    make(chan struct{}, 1),
		stamps:   volumeStamps{changed: make(chan struct{}, 1)},
		upstream: newResolvers(config.Upstream),
		managers: managers{path: filepath.Join(config.Dir, "managers")},
		identity: identity{path: filepath.Join(config.Dir, "copy"), boot: config.Boot},
		workers:  make(map[swarm.TaskID]*worker),

		leaseWanted: make(chan struct{}, 1),
		stopping:    make(chan struct{}, 1),
	}
	a.disk.cache, a.disk.renew = a.newSizeCache(), make(chan struct{}, 1)
	a.routeHealth = routehealth.New(extend[routehealth.Proxy](config.Router, nil), filepath.Join(config.Dir, "failing_routes.json"), a.Redescribe)
	return a
}

// Run adopts what runs on the node and makes it follow its assignment, until
// ctx ends, which is not an error. Containers go on without it.
func (a *Agent) Run(ctx context.Context) error {
	group, ctx := errgroup.WithContext(ctx)
	a.life = ctx
	a.mu.Lock()
	a.workerLife, a.endWorkers = context.WithCancel(ctx)
	a.mu.Unlock()
	a.runtime.SetImagePeers(a.connectImagePeer)
	if err := a.adopt(ctx); err != nil {
		return err
	}

	group.Go(func() error { return a.followExits(ctx) })
	group.Go(func() error { return a.keepNetwork(ctx) })
	group.Go(func() error { return a.keepAssignment(ctx) })
	group.Go(func() error { return a.keepTidy(ctx) })
	group.Go(func() error { return a.runImageGC(ctx) })
	group.Go(func() error { return a.watchOOMKills(ctx) })
	group.Go(func() error { return a.watchStrayData(ctx) })
	group.Go(func() error { return a.watchFirstWrites(ctx) })
	group.Go(func() error { return a.keepVolumeStamps(ctx) })
	group.Go(func() error { return a.runStandbyCleanup(ctx) })
	group.Go(func() error { return a.watchFullDisk(ctx) })
	group.Go(func() error { return a.renewSizes(ctx) })
	group.Go(func() error { return a.keepSession(ctx) })
	group.Go(func() error { return a.keepLeases(ctx) })
	group.Go(func() error { return a.runDiscovery(ctx) })
	group.Go(func() error { return a.keepPapers(ctx) })
	group.Go(func() error { return a.watchLogErrors(ctx) })
	group.Go(func() error { return a.goOnAlone(ctx) })
	group.Go(func() error { return a.reportWaitingPreviews(ctx) })
	group.Go(func() error { return a.routeHealth.Run(ctx) })
	group.Go(func() error { return a.config.Builder.makeSpareCaches(ctx) })
	a.begin()

	err := group.Wait()
	a.running.Wait()
	a.working.Wait()
	if err != nil && !errors.Is(err, context.Canceled) {
		return fmt.Errorf("run agent: %w", err)
	}
	return nil
}

// begin starts the workers of what was adopted, and puts the network in order
// as the last assignment wants it.
func (a *Agent) begin() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, w := range a.workers {
		a.startWorker(w)
	}
	if a.held.Index > 0 {
		a.passes.ask()
	}
}

// startWorker runs a worker, unless workers have ended. The caller holds mu.
func (a *Agent) startWorker(w *worker) {
	if ctx := a.workerLife; ctx.Err() == nil {
		a.running.Go(func() { w.run(ctx) })
	}
}

// take makes the assignment what the delta says and wakes the workers that it
// concerns. Errors: wire.ErrOld, wire.ErrMisfit.
func (a *Agent) take(delta wire.Delta) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	next, err := wire.Apply(a.held, delta)
	if err != nil {
		return err
	}
	first := !a.heard
	a.held, a.heard = next, true

	if delta.Full || first {
		a.assignAll()
	} else {
		a.assign(delta.Changes)
	}
	a.passes.ask()
	a.saves.add(delta)
	if len(delta.Changes.Stamps) > 0 {
		poke(a.stamps.changed)
	}
	if first || len(next.Assignment.Volumes) > 0 {
		poke(a.tidy)
	}
	return nil
}

// assignAll tells every worker what is wanted of it.
func (a *Agent) assignAll() {
	named := make(map[swarm.TaskID]bool, len(a.held.Assignment.Tasks))
	for i := range a.held.Assignment.Tasks {
		task := &a.held.Assignment.Tasks[i]
		named[task.ID] = true
		a.give(task)
	}
	for id, w := range a.workers {
		if !named[id] {
			w.release(a.held.Index)
		}
	}
}

// assign tells the workers that the changes concern.
func (a *Agent) assign(changes wire.Changes) {
	for i := range changes.Tasks {
		a.give(&changes.Tasks[i])
	}
	for _, id := range changes.GoneTasks {
		if w := a.workers[id]; w != nil {
			w.release(a.held.Index)
		}
	}
	a.recheckPorts(changes.Services)
}

// give hands a task to its worker, which begins with it.
func (a *Agent) give(task *swarm.AssignedTask) {
	w := a.workers[task.ID]
	if w == nil {
		w = newWorker(a, task.ID)
		a.workers[task.ID] = w
		a.startWorker(w)
	}
	if a.config.Logs != nil {
		a.config.Logs.RelabelLog(*task)
	}
	w.assign(*task, networksOf(a.held.Assignment, task.Addresses))
}

// networksOf returns the networks that the addresses are on.
func networksOf(assignment swarm.Assignment, addresses []swarm.Address) []swarm.AssignedNetwork {
	var networks []swarm.AssignedNetwork
	for _, network := range assignment.Networks {
		for _, address := range addresses {
			if address.Network == network.ID {
				networks = append(networks, network)
				break
			}
		}
	}
	return networks
}

// forget ends a worker. It reports whether the task is gone: one that was
// assigned again in the meantime is not.
func (a *Agent) forget(w *worker) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.want != nil {
		return false
	}
	if err := a.keep.dropTask(w.id); err != nil {
		a.log.Error("failed to delete saved task", "task", w.id, "err", err)
	}
	delete(a.workers, w.id)
	a.outbox.drop(w.id)
	poke(a.tidy)
	return true
}

// everyone returns the workers that there are.
func (a *Agent) everyone() []*worker {
	a.mu.Lock()
	defer a.mu.Unlock()
	workers := make([]*worker, 0, len(a.workers))
	for _, w := range a.workers {
		workers = append(workers, w)
	}
	return workers
}

// followExits tells workers that their containers have ended.
func (a *Agent) followExits(ctx context.Context) error {
	exits := a.config.Runtime.Exits()
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case exit := <-exits:
			a.mu.Lock()
			w := a.workers[exit.ID]
			a.mu.Unlock()
			if w != nil {
				w.ended(exit)
			}
		}
	}
}

// poke wakes whoever waits on a channel of capacity 1.
func poke(wake chan struct{}) {
	select {
	case wake <- struct{}{}:
	default:
	}
}
