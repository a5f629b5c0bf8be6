package sim

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/assemble"
	"github.com/gitswarm/gitswarm/internal/kv"
	"github.com/gitswarm/gitswarm/internal/kv/rpc"
	kvserver "github.com/gitswarm/gitswarm/internal/kv/server"
	"github.com/gitswarm/gitswarm/internal/security/seal"
	"github.com/gitswarm/gitswarm/manager"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/peers"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Services of a manager, each with a listener of its own.
const (
	serviceRaft = "raft"
	serviceWire = "wire"
	serviceKV   = "kv"
)

// Folders of a manager.
const (
	raftDir  = "raft"
	blobsDir = "blobs"
)

// host is a machine that is a manager: what it has on its disks, and the
// process while it runs.
type host struct {
	sim     *sim
	name    string
	keyring *seal.Keyring
	lives   int // of its process, so far
	dir     string
	disk    *disk
	running *process     // nil while it is down
	hurt    bool         // its disk was made to fail
	skew    atomic.Int64 // of its wall clock, in nanoseconds

	kv atomic.Pointer[kvserver.Server] // of the last process, for the clients on this machine
}

// process is a manager that runs.
type process struct {
	*assemble.Parts
	stop  context.CancelFunc
	ended chan error
}

func newHost(s *sim, name string) (*host, error) {
	h := &host{sim: s, name: name, disk: newDisk()}
	h.dir = filepath.Join(s.root, name+"-0")
	if err := os.MkdirAll(h.dir, 0o700); err != nil {
		return nil, err
	}
	var err error
	if h.keyring, err = seal.Create(filepath.Join(s.root, name+".keys")); err != nil {
		return nil, err
	}
	return h, h.keyring.SetCluster([]byte("0123456789abcdef0123456789abcdef"))
}

func (h *host) dial(service string) peers.Dial {
	return func(ctx context.Context, to string) (net.Conn, error) {
		return h.sim.network.dial(ctx, h.name, to, service)
	}
}

// start runs the manager on what its disks have.
func (h *host) start() error {
	parts, err := assemble.Manager(assemble.Config{
		Store: store.Config{
			Dir: filepath.Join(h.dir, raftDir), Node: swarm.NodeID(h.name), Keyring: h.keyring,
			Address: h.sim.network.address(h.name), Join: h.name != h.sim.hosts[0].name || h.lives > 0,
			SnapshotThreshold: 60, SnapshotInterval: 3 * time.Second, TrailingLogs: 20, Disk: h.disk,
			Clock: func() time.Time { return time.Now().Add(time.Duration(h.skew.Load())) },
		},
		Peers:      peers.Config{Raft: h.sim.network.listen(h.name, serviceRaft), DialRaft: h.dial(serviceRaft), DialWire: h.dial(serviceWire)},
		BlobsDir:   filepath.Join(h.dir, blobsDir),
		Registry:   func(assemble.RegistryLookup) (*registry.Client, error) { return h.sim.registry, nil },
		Dispatcher: dispatcher.Config{Plain: func(swarm.NodeID) bool { return true }, Role: swarm.RoleWorker},
		Leader:     manager.Config{Syncer: h.sim.syncer},
		Log:        h.sim.log(h.name),
	})
	if err != nil {
		return err
	}
	h.lives++
	h.running = &process{Parts: parts, ended: make(chan error, 1)}
	h.run(h.running)
	return nil
}

// run serves until stop, or until a part fails.
func (h *host) run(p *process) {
	ctx, cancel := context.WithCancel(context.Background())
	p.stop = cancel
	nodes := h.sim.network.listen(h.name, serviceWire)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return p.Run(ctx, assemble.ServeConfig{Nodes: nodes}) })
	h.kv.Store(p.KV)
	kvNodes := h.sim.network.listen(h.name, serviceKV)
	group.Go(func() error { return rpc.Serve(ctx, kvNodes, func(net.Conn) kv.Backend { return p.KV.ForOperator() }) })
	group.Go(func() error {
		h.sim.rules.follow(ctx, h.name, p.Store)
		return nil
	})
	go func() {
		err := group.Wait()
		cancel()
		p.Close()
		p.ended <- err
	}()
}

// kill ends the process, or the machine, at once: nothing that it does from
// now on reaches the network or the disks that the next start finds.
func (h *host) kill(machine bool) error {
	p := h.running
	h.sim.network.crash(h.name)
	h.sim.wait()
	next := filepath.Join(h.sim.root, fmt.Sprintf("%s-%d", h.name, h.lives))
	if err := inherit(next, h.dir); err != nil {
		return err
	}
	old := h.disk
	if machine {
		h.disk = old.crashed(h.sim.chance)
	} else {
		h.disk = old.left()
	}
	old.breaks(0)
	old.hang(false)
	h.dir, h.running, h.hurt = next, nil, false
	p.stop()
	<-p.ended
	h.sim.network.freeze(h.name, false)
	return nil
}

// inherit gives the next life of a process the folders of this one, which ends
// in its own time: it keeps files of its log open, so these are copied, and
// finds blobs by their paths, so these are moved out of its reach.
func inherit(next, dir string) error {
	if err := os.CopyFS(filepath.Join(next, raftDir), os.DirFS(filepath.Join(dir, raftDir))); err != nil {
		return err
	}
	return os.Rename(filepath.Join(dir, blobsDir), filepath.Join(next, blobsDir))
}

// mend gives the manager a disk that works, with what its own has kept.
func (h *host) mend() error {
	if h.running != nil && h.hurt {
		return h.kill(true)
	}
	if h.running == nil {
		h.disk, h.hurt = h.disk.crashed(h.sim.chance), false
	}
	return nil
}

// wipe takes all that a manager that is down has on its disks.
func (h *host) wipe() error {
	h.disk = newDisk()
	h.dir = filepath.Join(h.sim.root, fmt.Sprintf("%s-%d-wiped", h.name, h.lives))
	return os.MkdirAll(h.dir, 0o700)
}

// tend looks whether the process has ended by itself, which only a disk that
// failed excuses.
func (h *host) tend() error {
	if h.running == nil {
		return nil
	}
	select {
	case err := <-h.running.ended:
		if !h.hurt {
			h.sim.broke("manager %s ended by itself: %v", h.name, err)
		}
		h.sim.say("%s has ended: %v", h.name, err)
		h.running.ended <- err
		return h.kill(true)
	default:
		return nil
	}
}

// thinksDown reports whether the manager's state has that node down.
func (h *host) thinksDown(id swarm.NodeID) bool {
	node, _ := h.running.Store.View().Node(id)
	return node.State == swarm.NodeDown
}
