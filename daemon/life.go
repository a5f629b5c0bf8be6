// Package daemon is a machine's life in a cluster: in none, joining, a worker, a
// manager, a locked manager, removed. It starts and stops the manager and the agent
// as that changes, and wires them to their sockets.
package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/crash"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/internal/supervisor"
	"github.com/gitswarm/gitswarm/internal/util/build"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/api/unixsocket"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/manager/restore"
	"github.com/gitswarm/gitswarm/manager/secrets"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/nodeagent"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/router"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// daemon is this machine's part of a cluster. What it is there changes while
// it runs: it begins a cluster or joins one, is promoted and demoted, leaves.
// The loops in run follow.
type daemon struct {
	config      Config
	socket      *api.Socket
	successor   *successor
	restart     func()     // stops the daemon for the build that was installed
	receivedKey []byte     // unlock key from the build before this one; nil means that a person has to give it
	turn        sync.Mutex // held by whoever changes what this machine is

	mu       sync.Mutex
	now      membership
	occupied bool                                           // from before a manager opens its files until it has closed them
	running  *runningManager                                // the manager, while one runs
	stuck    error                                          // why it does not start; it is tried again
	agent    *nodeagent.Agent                               // while one runs
	usage    func(context.Context) ([]network.Usage, error) // of the network, while an agent runs
	requests func() ([]router.RouteMetrics, error)          // by route, likewise
	cleared  chan error                                     // Leave waits for it
	changed  chan struct{}                                  // closed, and made anew, when any of these changes

	containers atomic.Pointer[runtime.Runtime]        // while an agent runs
	floatingIP atomic.Pointer[swarm.FloatingIPReport] // for metrics

	yieldFloatingIP atomic.Pointer[func(context.Context)] // nil without an agent, and once shutDown has taken it
	abortRenewal    atomic.Pointer[func()]                // returns once the latest certificate renewal has released turn
	remoteAPI       atomic.Value                          // swarm.APIStatus
}

// membership is what this machine is. It is replaced, never changed.
type membership struct {
	self    *identity.Node // nil in no cluster, or while locked
	place   place
	keyring *seal.Keyring // of a manager that is not locked
	locked  bool
	left    bool // containers and networks are to go, then the rest
	local   bool // with left: `gitswarm up` created the cluster, so the build cache is kept for the next one
	removed bool // by the cluster: containers and networks are to go
	paused  bool // no manager runs although this machine is one
}

func (m membership) manages() bool {
	return m.self != nil && m.keyring != nil && m.self.Peer().Role == swarm.RoleManager
}

// node is this machine's id in the cluster, or empty.
func (m membership) node() swarm.NodeID {
	if m.self == nil {
		return ""
	}
	return m.self.Peer().Node
}

// Run runs this machine's part of a cluster until ctx ends or a part of
// it fails. Where another build was installed meanwhile, this process becomes
// that build, with the same arguments, once all has stopped.
func Run(ctx context.Context, config Config) error {
	if err := disableCoreDumps(); err != nil {
		return err
	}
	// By default, a write to a broken stderr ends a Go program without a message, as when its log reader
	// has exited. Unlike signal.Ignore, this is not inherited by child processes.
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
	if !signal.Ignored(syscall.SIGHUP) { // closing the terminal is a clean stop, except under nohup
		var stop context.CancelFunc
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	next, err := newSuccessor(config.Log)
	if err != nil {
		return err
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	err = live(ctx, config, next, func() { next.stopWithin(restartGrace, stop) })
	if !errors.Is(context.Cause(ctx), errRestart) {
		return err
	}
	if err != nil {
		config.Log.Warn("daemon stopped with an error", "err", err)
	}
	err = next.takeOver()
	config.crashHandler(crash.Daemon)(crash.ErrorOutput(err))
	return err
}

// live is Run's one build. Manager and agent meet on sockets only.
func live(ctx context.Context, config Config, next *successor, restart func()) error {
	if _, err := secrets.ParseCommand(config.SecretCommand); err != nil {
		return err
	}
	if _, err := config.floatingIPOptions(); err != nil {
		return err
	}
	if _, err := certificates.ParseRecords(config.ACMEDNS); err != nil {
		return err
	}
	unlock, err := config.lock()
	if err != nil {
		return err
	}
	defer unlock()
	config.crashed = make(chan struct{}, 1)
	d := &daemon{config: config, successor: next, restart: restart, receivedKey: receiveUnlockKey(), changed: make(chan struct{})}
	next.key, next.session = d.unlockKey, config.beginSession()
	running, stop := d.afterAnnouncing(ctx)
	defer stop()
	err = d.run(running)
	if ctx.Err() == nil {
		next.session.End(err)
		return err
	}
	config.Log.Info("daemon stopped", "cause", context.Cause(ctx))
	next.session.End(nil) // a part that was interrupted has not failed
	return err
}

// run runs the daemon's parts until ctx ends or one of them fails.
func (d *daemon) run(ctx context.Context) (err error) {
	config := d.config
	if d.now, err = d.readMembership(); err != nil {
		return err
	}
	d.socket = api.NewSocket(d.nonManagerAPI())
	listener, err := unixsocket.Listen(config.Socket())
	if err != nil {
		return err
	}

	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return d.answer(ctx, listener) })
	group.Go(func() error { return d.serveDocker(ctx) })
	d.runNode(ctx, group)
	group.Go(func() error { return d.watchAddress(ctx) })
	group.Go(func() error { return d.reportCrashes(ctx) })
	group.Go(func() error { return d.serveMetrics(ctx) })
	group.Go(func() error { return releaseWhenIdle(ctx, readHeap, supervisor.MemoryReleaser()) })
	config.Log.Info("daemon started", "build", label(build.Version()), "socket", config.Socket())
	return group.Wait()
}

// managerLinger is how long the manager may outlive the agent's context. It is too short for the
// manager to mark its own node as down.
const managerLinger = time.Second

// runNode starts the agent, the key-value API and the manager, which stop in that order. Containers
// that are stopped with the host can therefore release their locks, and the manager commits the
// writes that are in progress.
func (d *daemon) runNode(ctx context.Context, group *errgroup.Group) {
	kvCtx, stopKV := context.WithCancel(context.WithoutCancel(ctx))
	managerCtx, stopManager := context.WithCancel(context.WithoutCancel(ctx))
	context.AfterFunc(ctx, func() { time.AfterFunc(managerLinger, stopManager) })
	group.Go(func() error {
		defer stopKV()
		return d.keepAgent(ctx)
	})
	group.Go(func() error {
		defer stopManager()
		return d.serveKV(kvCtx)
	})
	group.Go(func() error { return d.keepManager(managerCtx) })
}

// startPatience is how long a machine whose manager starts lets people wait for
// an answer, rather than tell them that it starts.
const startPatience = 10 * time.Second

// answer serves this machine's socket.
func (d *daemon) answer(ctx context.Context, listener net.Listener) error {
	if now, _ := d.membership(); now.manages() {
		starting, cancel := context.WithTimeout(ctx, startPatience)
		_, _ = d.awaitManager(starting) // what keeps it is said by whoever answers then
		cancel()
	}
	return d.socket.Serve(ctx, listener)
}

// The files of a machine that is in a cluster.
func (c Config) identityDir() string  { return filepath.Join(c.DataDir, "identity") }
func (c Config) placeFile() string    { return filepath.Join(c.DataDir, "place.json") }
func (c Config) keysFile() string     { return filepath.Join(c.DataDir, "keys") }
func (c Config) raftDir() string      { return filepath.Join(c.DataDir, "raft") }
func (c Config) blobsDir() string     { return filepath.Join(c.DataDir, "blobs") }
func (c Config) foundingFile() string { return filepath.Join(c.DataDir, "founding") }
func (c Config) leavingFile() string  { return filepath.Join(c.DataDir, "leaving") }
func (c Config) requestFile() string  { return filepath.Join(c.DataDir, "request") }
func (c Config) removedFile() string  { return filepath.Join(c.DataDir, "removed") }

// readMembership reads what this machine was when its daemon ended.
func (d *daemon) readMembership() (now membership, err error) {
	if _, err := restore.Resume(d.config.DataDir); err != nil {
		return now, err
	}
	if _, err := os.Stat(d.config.leavingFile()); err == nil {
		if err := d.config.forget(); err != nil {
			return now, err
		}
	}
	if now.place, err = d.config.keptPlace(); err != nil {
		return now, err
	}
	now.keyring, err = seal.Open(d.config.keysFile(), d.receivedKey)
	if errors.Is(err, seal.ErrLocked) || errors.Is(err, seal.ErrUnlockKey) {
		now.keyring, now.locked = nil, true
		return now, nil
	} else if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return now, err
	}
	return d.readIdentity(now.place, now.keyring)
}

// unlockKey is what opens this manager's keyring, or nil if that is not locked.
func (d *daemon) unlockKey() []byte {
	if now, _ := d.membership(); now.keyring != nil {
		return now.keyring.UnlockKey()
	}
	return nil
}

// keptPlace is where this node is; one that has not been anywhere yet is where
// the flags say.
func (c Config) keptPlace() (place, error) {
	kept, found, err := readPlace(c.placeFile())
	if err != nil || !found {
		return c.place(), err
	}
	moved, changed, err := kept.moved(c.place())
	if err != nil {
		return kept, err
	}
	if changed {
		c.Log.Info("node addresses changed", "listen", moved.Listen, "advertise", moved.Advertise, "was", kept.Advertise)
		if err := moved.save(c.placeFile()); err != nil {
			return moved, err
		}
	}
	return c.refreshPlace(moved, moved.Managers, linkTimeout)
}

// readIdentity reads this machine's identity. A manager that has none, because its
// build knew no other machines or a restore was cut short, gets one; a machine
// that keeps nothing of a cluster is in none.
func (d *daemon) readIdentity(place place, keyring *seal.Keyring) (membership, error) {
	self, err := identity.OpenSealed(d.config.identityDir(), vault(keyring))
	if err == nil {
		removed, err := d.config.wasRemoved()
		if err != nil {
			return membership{}, err
		}
		return d.matchKeysToRole(membership{self: self, place: place, keyring: keyring, removed: removed})
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return membership{}, err
	}
	if holdsNothing(d.config.raftDir()) {
		return membership{}, d.config.removeManager() // of an init that was cut short
	}
	if keyring == nil {
		return membership{}, fmt.Errorf("read identity: %s exists but its keys are missing: restore %s from a backup, or discard this node's state with gitswarm leave --force",
			d.config.raftDir(), d.config.keysFile())
	}
	flags := d.config.place()
	place.Flags = &flags
	node, err := d.config.nodeID()
	if err == nil {
		place, err = place.settle("")
	}
	if err != nil {
		return membership{}, err
	}
	cluster, known, err := store.ClusterIn(store.Config{Dir: d.config.raftDir(), Node: node, Keyring: keyring})
	switch {
	case err != nil:
		return membership{}, err
	case !known:
		return d.found(place, cluster.ID, swarm.ClusterSettings{})
	}
	return d.enlist(place, keyring, cluster, node)
}

// fits reports whether this machine has what goes with the role in its
// certificate. Between a promotion or demotion and matchKeysToRole it has not.
func (m membership) fits() bool {
	return (m.self.Peer().Role == swarm.RoleManager) == (m.keyring != nil)
}

// matchKeysToRole gives a manager its keys, and takes from a worker all that it kept as a
// manager. No manager may run meanwhile: it would seal the node's key with what
// is about to go.
func (d *daemon) matchKeysToRole(now membership) (_ membership, err error) {
	if now.fits() {
		return now, nil
	}
	if now.keyring != nil {
		now.keyring = nil
		if err := now.self.Seal(nil); err != nil {
			return now, err
		}
		return now, d.config.removeManager()
	}
	if now.keyring, err = openKeyring(d.config.keysFile()); err != nil {
		return now, err
	}
	return now, now.self.Seal(now.keyring)
}

// vault is a keyring as the identity sees it; no keyring is no vault.
func vault(keyring *seal.Keyring) identity.Vault {
	if keyring == nil {
		return nil
	}
	return keyring
}

// membership returns what this machine is, and a channel that is closed when
// that changes.
func (d *daemon) membership() (membership, <-chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.now, d.changed
}

func (d *daemon) become(now membership) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.now = now
	close(d.changed)
	d.changed = make(chan struct{})
}

// follow runs a part of the daemon until ctx ends, and begins it anew whenever
// this machine becomes something else by the part's measure. A part blocks
// until its ctx ends.
func follow[K comparable](ctx context.Context, d *daemon, measure func(membership) K, part func(context.Context, membership) error) error {
	for ctx.Err() == nil {
		now, _ := d.membership()
		was := measure(now) // before the part looks: a renewal changes the role in place
		running, stop := context.WithCancel(ctx)
		ended := make(chan error, 1)
		go func() { ended <- part(running, now) }()

		if err := outlast(running, d, was, measure, ended); err != nil {
			stop()
			return err
		}
		stop()
		if err := <-ended; err != nil {
			return err
		}
	}
	return nil
}

// outlast waits until this machine is something else, ctx ends, or the part
// fails.
func outlast[K comparable](ctx context.Context, d *daemon, was K, measure func(membership) K, ended chan error) error {
	for {
		now, changed := d.membership()
		if measure(now) != was {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		case err := <-ended:
			ended <- nil
			return err
		}
	}
}
