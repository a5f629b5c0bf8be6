package daemon

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/gitsync/compose"
	"github.com/gitswarm/gitswarm/internal/assemble"
	"github.com/gitswarm/gitswarm/internal/security/identity"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager"
	"github.com/gitswarm/gitswarm/manager/admission"
	"github.com/gitswarm/gitswarm/manager/api"
	"github.com/gitswarm/gitswarm/manager/api/forward"
	"github.com/gitswarm/gitswarm/manager/certificates"
	"github.com/gitswarm/gitswarm/manager/dockerapi"
	"github.com/gitswarm/gitswarm/manager/peers"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/secrets"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// runningManager is the manager of this machine while it runs.
type runningManager struct {
	config  Config
	now     membership
	address string // host:port at which others reach it
	bound   net.Listener
	port    *identity.Port
	git     *gitsync.Syncer
	api     *api.Server
	docker  *dockerapi.LocalManager
	current atomic.Bool // its state was once as new as any
	*assemble.Parts

	dockerServer *dockerapi.Server // for the containers of workers
	reportAPI    func(swarm.APIStatus)
}

// managerNeed is the part of managerKey that says whether a manager runs, and with which keys.
type managerNeed struct {
	yes, locked bool
	keyring     any // a manager that was demoted and promoted has other keys
}

func managerNeedOf(m membership) managerNeed {
	return managerNeed{yes: m.manages() && !m.left && !m.removed && !m.paused, locked: m.locked, keyring: m.keyring}
}

// removeManager removes all that a manager keeps.
func (c Config) removeManager() error {
	var errs []error
	for _, path := range c.managerPaths() {
		errs = append(errs, removeAll(path)) // log and blobs may have disks of their own
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("remove manager state: %w", err)
	}
	return nil
}

// managerPaths are where a manager keeps what it has. The keys are last: while
// they are there, the next start knows that a removal was cut short.
func (c Config) managerPaths() []string {
	return []string{c.raftDir(), c.blobsDir(), c.foundingFile(), filepath.Join(c.DataDir, "git"), c.keysFile()}
}

// openManager opens all that a manager keeps. What it opened is closed again
// if something fails.
func (d *daemon) openManager(ctx context.Context, now membership) (_ *runningManager, err error) {
	m := &runningManager{config: d.config, now: now, dockerServer: d.newDockerServer(), reportAPI: d.setAPIStatus}
	defer func() {
		if err != nil {
			m.close()
		}
	}()
	if m.bound, err = net.Listen("tcp", now.place.Listen); err != nil {
		return nil, fmt.Errorf("%w (set --listen to another address, or stop the process that is using it)", err)
	}
	m.address = now.place.Advertise
	m.port = identity.Listen(m.bound, func() *tls.Config {
		return now.self.Server(identity.ProtocolRaft, identity.ProtocolWire, identity.ProtocolAPI, identity.ProtocolDomain, identity.ProtocolDocker, identity.ProtocolKV)
	}, d.config.Log)
	if m.Parts, err = m.assemble(d); err != nil {
		return nil, err
	}
	m.api = m.openAPI(d)
	m.News.Snapshot = m.api.Snapshot
	m.docker = m.forDocker()
	return m, nil
}

// assemble makes the manager of its parts, on this machine's port and disks.
func (m *runningManager) assemble(d *daemon) (*assemble.Parts, error) {
	founding, err := m.config.founding(m.now.keyring)
	if err != nil {
		return nil, err
	}
	loading, err := emptyFolder(filepath.Join(m.config.RunDir, "compose"))
	if err != nil {
		return nil, err
	}
	var elsewhere secrets.Provider
	if command, err := secrets.ParseCommand(m.config.SecretCommand); err != nil {
		return nil, err
	} else if len(command) > 0 {
		elsewhere = command
	}
	records, err := certificates.ParseRecords(m.config.ACMEDNS)
	if err != nil {
		return nil, err
	}
	m.git = gitsync.New(gitsync.Config{Dir: filepath.Join(m.config.DataDir, "git"), Keyring: m.now.keyring, Log: m.config.Log})
	return assemble.Manager(assemble.Config{
		Store:    store.Config{Dir: m.config.raftDir(), Node: m.now.node(), Keyring: m.now.keyring, Address: m.address, Join: founding == nil},
		Peers:    peers.Config{Raft: m.port.For(identity.ProtocolRaft), DialRaft: m.dial(identity.ProtocolRaft), DialWire: m.dial(identity.ProtocolWire)},
		BlobsDir: m.config.blobsDir(),
		Registry: func(known assemble.RegistryLookup) (*registry.Client, error) {
			return registry.New(registry.Config{CredentialsFile: m.config.RegistryConfig, Known: known, Log: m.config.Log})
		},
		Leader: manager.Config{
			Founding: founding, Syncer: m.git, Grants: m.config.Allow, Pool: m.config.pool(), Limits: compose.Limits{Folder: loading}, Build: buildID(),
			APIListen: m.config.APIListen, DataDir: m.config.DataDir, CopyHostDirectory: d.copyHostDirectory,
		},
		Secrets: elsewhere,
		Records: records,
		Log:     m.config.Log,
	})
}

// openAPI makes the control API of a manager.
func (m *runningManager) openAPI(d *daemon) *api.Server {
	view, changes := StoreView(m.Store)
	return m.API(api.Config{
		View: view, Changes: changes, Explain: ExplainStore,
		Machine: d, Node: m.now.node(), Managers: managers{m.Store}, Removed: d.isRemoved,
		Proxy:   m.config.LoginProxy,
		Pass:    forward.NewTransport(m.dial(identity.ProtocolAPI)),
		Version: versionOf(m.now.node()), Scratch: filepath.Join(m.config.RunDir, "scratch"), Spool: m.config.DataDir, Log: m.config.Log,
	})
}

// nonManagerAPI is the control API of a machine that is no manager now.
func (d *daemon) nonManagerAPI() *api.Server {
	now, _ := d.membership()
	return api.New(api.Config{
		Machine: d, Version: versionOf(now.node()), Scratch: filepath.Join(d.config.RunDir, "scratch"), Log: d.config.Log,
	})
}

// run serves until ctx ends or a part fails, and closes all. Seek returns addresses where
// other managers may be.
func (m *runningManager) run(ctx context.Context, seek func(context.Context) []string) error {
	defer m.close()
	agents, err := listenPrivately(m.config.agentSocket())
	if err != nil {
		return err
	}
	control := admission.Control{Store: m.Store, Log: m.config.Log}
	m.port.Admit = func(peer identity.Peer, protocol string) error {
		err := control.Admit(peer, protocol)
		if protocol == identity.ProtocolWire && (err == nil || errors.Is(err, wire.ErrRemoved)) {
			return nil // its first call is refused, in words that its own log shows, as one by a replaced key is
		}
		return cmp.Or(err, control.Enter(peer))
	}
	serving := assemble.ServeConfig{
		Agents: agents, Nodes: m.port.For(identity.ProtocolWire), Seek: seek,
		Services: wire.Services{Join: control, Crashes: control.Crashes(), Admit: control.Admit, Enter: control.Enter, Refusals: m.port.Refusals()},
	}
	forwarded := m.port.For(identity.ProtocolAPI) // before Serve, which closes connections that have no listener
	domain, workers, kvNodes := m.port.For(identity.ProtocolDomain), m.port.For(identity.ProtocolDocker), m.port.For(identity.ProtocolKV)

	// The rest stops only after other nodes' key-value writes have been drained, which needs a quorum.
	group, kvCtx := errgroup.WithContext(ctx)
	ctx, stop := context.WithCancel(context.WithoutCancel(ctx))
	group.Go(func() error {
		defer stop()
		return m.serveKVNodes(kvCtx, kvNodes)
	})
	group.Go(func() error { return m.port.Serve(ctx) })
	group.Go(func() error { return m.Run(ctx, serving) })
	group.Go(func() error { return m.api.ServeManagers(ctx, forwarded) })
	group.Go(func() error { return m.keepKeys(ctx) })
	group.Go(func() error { return m.keepDisk(ctx) })
	group.Go(func() error { return m.serveUsers(ctx) })
	group.Go(func() error { return m.api.ServeDomain(ctx, domain) })
	group.Go(func() error { return m.serveWorkers(ctx, workers) })
	return group.Wait()
}

// close closes what is open, in the order of who uses whom.
func (m *runningManager) close() {
	if m.Parts != nil {
		m.Close()
	}
	if m.bound != nil {
		_ = m.bound.Close() // run has closed it already
	}
}

// dial reaches other managers by a protocol, with this machine's certificate.
func (m *runningManager) dial(protocol string) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		return m.now.self.Dial(ctx, address, protocol)
	}
}

// keepKeys makes this manager's keys what the cluster says: wrapped in its
// unlock key, and with its key for the names of secrets. The new cluster that
// lies sealed beside the log goes once the log has it.
func (m *runningManager) keepKeys(ctx context.Context) error {
	touched := m.Store.Subscribe()
	defer touched.Close()
	if !m.confirm(ctx) { // what the log held long ago is not to be followed: its keys were rotated since
		return nil
	}
	m.current.Store(true)
	for {
		_, changed := touched.Take()
		if cluster, known := m.Store.View().Cluster(); known {
			if err := m.takeKeys(cluster); err != nil {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		}
	}
}

// confirm waits until this manager's state is as new as any. It reports false
// when ctx ends before.
func (m *runningManager) confirm(ctx context.Context) bool {
	for {
		try, cancel := context.WithTimeout(ctx, confirmPatience)
		err := m.Store.Confirm(try)
		cancel()
		if err == nil || ctx.Err() != nil {
			return ctx.Err() == nil
		}
		_ = sleep.For(ctx, confirmAgain)
	}
}

const (
	confirmPatience = 10 * time.Second
	confirmAgain    = 200 * time.Millisecond
)

func (m *runningManager) takeKeys(cluster swarm.Cluster) error {
	if err := m.now.self.SaveTrust(cluster.Authority.Trust); err != nil { // the node's next certificate puts it right
		m.config.Log.Warn("failed to save the cluster's trusted roots", "err", err)
	}
	if err := m.now.keyring.SetCluster(cluster.SecretName); err != nil {
		return err
	}
	if changed, err := m.now.keyring.Follow(cluster.UnlockKey); err != nil {
		return err
	} else if changed {
		m.config.Log.Info("unlock key changed; data keys were re-encrypted", "autolock", cluster.UnlockKey != nil)
		if err := m.now.self.Seal(m.now.keyring); err != nil {
			return err
		}
	}
	if err := os.Remove(m.config.foundingFile()); err != nil && !errors.Is(err, os.ErrNotExist) {
		return fmt.Errorf("remove the new cluster's file: %w", err)
	}
	return nil
}

// awaitCluster waits until the log has the cluster.
func (m *runningManager) awaitCluster(ctx context.Context) (cluster swarm.Cluster, err error) {
	err = m.await(ctx, func(view *store.View) (known bool) {
		cluster, known = view.Cluster()
		return known
	})
	if err != nil {
		return cluster, fmt.Errorf("wait for the cluster's first entry: %w", err)
	}
	return cluster, nil
}

// await waits until the log says what is asked for.
func (m *runningManager) await(ctx context.Context, says func(*store.View) bool) error {
	touched := m.Store.Subscribe()
	defer touched.Close()
	for {
		_, changed := touched.Take()
		if says(m.Store.View()) {
			return nil
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-changed:
		}
	}
}
