// Package runtime runs a node's containers: it embeds containerd, or uses the
// host's own, pulls images, makes containers from swarm.TaskSpecs, keeps their
// logs, volumes and exit codes, and finds all of it again after a restart. It
// decides nothing: it starts, stops and removes what it is told to, restarts
// nothing, and makes no network namespace.
//
// The reasons for its design are in DESIGN.md, beside this file.
package runtime

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/containerd/cgroups/v3"
	"github.com/containerd/containerd/v2/client"
	"github.com/containerd/containerd/v2/core/mount"
	"github.com/containerd/containerd/v2/defaults"
	"github.com/containerd/containerd/v2/pkg/namespaces"
	"github.com/moby/locker"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/gitswarm/gitswarm/nodeagent/internal/logstore"
	"github.com/gitswarm/gitswarm/nodeagent/internal/treestore"
	"github.com/gitswarm/gitswarm/nodeagent/internal/unwritten"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/shim"
	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	snapshotter    = "overlayfs"
	connectTimeout = 10 * time.Second
	exitBuffer     = 256
)

// Config says where a Runtime keeps what.
type Config struct {
	Dir       string // required: what outlives a reboot
	RunDir    string // required: what does not; at most 40 bytes
	Namespace string // required: of containerd, and a part of cgroup paths; one for each daemon of a machine

	Log             *slog.Logger    // optional
	Socket          string          // optional: of the host's own containerd; empty means the embedded one
	CredentialsFile string          // optional: docker-style config.json with registry credentials
	Runner          string          // optional: the OCI runtime for new containers, "crun", "runc" or a path; empty means crun if it works here, else runc
	Shim            string          // optional: a binary whose main begins with Main; empty means gitswarm-shim beside this executable, or else this executable
	TaskLog         tasklog.Options // optional: bounds of each task's log

	ShimCrashed func(output []byte) `json:"-"` // optional: gets the stack trace of a shim that has crashed
}

// Runtime is a node's containers. Its methods may be called from any
// goroutine; those on one task wait for one another.
type Runtime struct {
	paths
	*imageStore
	*volumeStore

	log      *slog.Logger
	client   *client.Client
	embedded *embedded // nil with a containerd of the host
	shim     string    // kept copy of the shim's binary
	program  *os.File  // the same, for processes in containers
	static   bool      // which runs in any image
	runner   string    // path of the OCI runtime that makes new containers
	seccomp  bool      // which the runner can do

	filter compiledFilter // the default seccomp profile, as the runner compiled it

	trees      *treestore.Store
	childShims childShims
	logs       *logstore.Store
	forwards   logForwarders
	apparmor   defaultProfile
	pauses     pauses

	ctx    context.Context // ends with Close
	cancel context.CancelFunc
	work   sync.WaitGroup
	exits  chan Exit

	layerGC chan struct{} // holds a pending requestLayerGC

	containerIDs locker.Locker // held while a task claims its ID, and while Sweep removes leftovers of that ID; taken before mu

	mu    sync.Mutex
	tasks map[swarm.TaskID]*task

	syncedMu   sync.Mutex // guards the syncedDir of all tasks, and noneSynced
	noneSynced bool       // no task has a syncedDir, so a start need not search for one
}

// Main must be the first call of main in every binary that opens a Runtime: in
// a process that is a shim or a container's init it never returns.
func Main() { shim.Main() }

// Open starts containerd in this process, or connects to Config.Socket, and
// adopts the containers that it left running. A process can embed containerd
// once at a time.
func Open(ctx context.Context, config Config) (_ *Runtime, err error) {
	r, err := prepare(ctx, config)
	if err != nil {
		return nil, err
	}
	r.ctx, r.cancel = context.WithCancel(namespaces.WithNamespace(context.Background(), config.Namespace))
	ended := make(chan os.Signal, 1)
	signal.Notify(ended, syscall.SIGCHLD)
	r.work.Go(func() { r.childShims.reap(r.ctx, ended) })
	r.logs = logstore.Open(filepath.Join(config.Dir, "logs"), r.log)
	r.work.Go(func() { r.logs.Run(r.ctx) })
	r.childShims.find()
	r.collectShimCrashes()
	r.thawAll()
	defer func() {
		if err != nil {
			r.Close()
		}
	}()

	address, options := config.Socket, []client.Opt(nil)
	if address == "" {
		bridge(r.ctx, r.log)
		if r.embedded, err = embed(r.ctx, config.Dir, config.RunDir); err != nil {
			return nil, err
		}
		address, options = r.embedded.address, r.embedded.options
	}
	if r.client, err = connect(address, config.Namespace, options...); err != nil {
		return nil, err
	}
	r.imageStore = newImageStore(r.paths, r.client, &r.mu)
	r.work.Go(func() { r.runLayerGC(r.ctx) })
	r.ensureReserve()
	r.volumeStore = &volumeStore{paths: r.paths, client: r.client, log: r.log, pulled: r.imageStore, list: r.List, trees: r.trees}
	r.firstWrites, r.watcher = make(chan struct{}, 1), unwritten.NewWatcher(r.noteFirstWrite)
	r.work.Go(func() { _ = r.watcher.Run(r.ctx) }) // it returns nil
	if err := r.group(r.namespaced(ctx)); err != nil {
		return nil, err
	}
	if err := r.adopt(r.namespaced(ctx)); err != nil {
		return nil, fmt.Errorf("adopt containers: %w", err)
	}
	if err := r.sweepSnapshots(r.namespaced(ctx)); err != nil {
		r.log.Warn("failed to remove snapshots of interrupted pulls", "err", err)
	}
	return r, nil
}

// prepare makes what needs no containerd.
func prepare(ctx context.Context, config Config) (*Runtime, error) {
	if config.Dir == "" || config.RunDir == "" || config.Namespace == "" {
		return nil, errors.New("open runtime: Dir, RunDir and Namespace are required")
	}
	r := &Runtime{
		paths: paths{config}, log: config.Log, exits: make(chan Exit, exitBuffer), tasks: make(map[swarm.TaskID]*task),
		layerGC: make(chan struct{}, 1),
	}
	if r.log == nil {
		r.log = slog.New(slog.DiscardHandler)
	}
	for _, dir := range []string{config.Dir, filepath.Join(config.Dir, "tasks"), filepath.Join(config.Dir, "volumes"),
		config.RunDir, filepath.Join(config.RunDir, "tasks"), r.socketDir()} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("create data directory: %w", err)
		}
	}
	if err := os.RemoveAll(r.incoming()); err != nil {
		return nil, fmt.Errorf("remove incomplete volume transfers: %w", err)
	}

	if err := ownTempMounts(filepath.Join(config.RunDir, "mnt")); err != nil {
		return nil, err
	}
	var err error
	if r.trees, err = treestore.Open(filepath.Join(config.Dir, "directories")); err != nil {
		return nil, err
	}
	if r.shim, err = keepBuild(filepath.Join(config.Dir, "bin"), config.Shim); err != nil {
		return nil, err
	}
	if r.static, err = static(r.shim); err != nil {
		return nil, err
	}
	if r.program, err = openProgram(r.shim); err != nil {
		return nil, err
	}
	if r.runner, err = r.findRunner(ctx, config.Runner); err != nil {
		return nil, err
	}
	r.seccomp, err = hasSeccomp(r.runner)
	return r, err
}

// ownTempMounts makes containerd mount for a moment below dir, and unmounts
// what a daemon that was killed left there.
func ownTempMounts(dir string) error {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return fmt.Errorf("create mount directory: %w", err)
	}
	if err := mount.SetTempMountLocation(dir); err != nil {
		return fmt.Errorf("set mount directory: %w", err)
	}
	if _, err := mount.CleanupTempMounts(0); err != nil {
		return fmt.Errorf("clean up stale temporary mounts: %w", err)
	}
	return nil
}

func connect(address, namespace string, options ...client.Opt) (*client.Client, error) {
	params := grpc.ConnectParams{Backoff: backoff.DefaultConfig, MinConnectTimeout: connectTimeout}
	params.Backoff.BaseDelay = 50 * time.Millisecond
	options = append(options, client.WithDefaultNamespace(namespace), client.WithTimeout(connectTimeout), client.WithExtraDialOpts([]grpc.DialOption{
		grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithConnectParams(params),
		grpc.WithDefaultCallOptions(grpc.MaxCallRecvMsgSize(defaults.DefaultMaxRecvMsgSize)),
	}))
	c, err := client.New(address, options...)
	if err != nil {
		return nil, fmt.Errorf("connect to containerd at %s: %w", address, err)
	}
	return c, nil
}

// Exits gives the end of each container once, as soon as none of its processes is
// left: those of this daemon's life, and those that came while there was none, right
// after Open. It is never closed.
// What a daemon took from it and forgot by dying is still in List.
func (r *Runtime) Exits() <-chan Exit { return r.exits }

// Close leaves the containers running and stops the rest.
func (r *Runtime) Close() error {
	r.cancel()
	r.work.Wait()
	r.forwards.close()
	r.program.Close()
	var err error
	if r.client != nil {
		err = r.client.Close()
	}
	if r.embedded != nil {
		r.embedded.server.Stop()
	}
	if err != nil {
		return fmt.Errorf("close runtime: %w", err)
	}
	return nil
}

// unified reports whether control groups are version 2 alone.
func unified() bool { return cgroups.Mode() == cgroups.Unified }

// chance is a name that no one has yet.
func chance() string {
	var b [8]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
