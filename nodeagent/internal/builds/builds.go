// Package builds runs gitswarm-builder in a sandbox that limits its CPU, memory, processes, disk
// space, time and network access. It also keeps the node's build caches. It neither parses
// Dockerfiles nor talks to managers or registries. See DESIGN.md.
package builds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

// Config configures a Runner. All fields are required.
type Config struct {
	Dir     string // for the caches
	Cgroup  string // a child of the root cgroup, because priorities only count between siblings
	Network *network.Network
	Log     *slog.Logger
}

// Job is one build.
type Job struct {
	wire.BuildRequest
	Handler  buildproto.Handler
	Files    io.ReadCloser // a tar archive with the paths that Spec names; Close interrupts Read
	Runtime  string        // path of the OCI runtime
	AppArmor string        // profile of RUN steps
	// Export receives the image as an OCI layout, which is valid until it returns.
	Export func(context.Context, *buildproto.Result, fs.FS) error
}

// Runner runs a node's builds, one at a time. Between builds it holds nothing but files.
type Runner struct {
	config   Config
	caches   caches
	slot     chan struct{}
	scope    atomic.Value // string: of the latest build
	mismatch atomic.Pointer[versionMismatch]

	throttles throttleReport

	builds       atomic.Int32  // that run or wait
	idle         chan struct{} // signals that one of them has ended
	wantedSpares sync.Map      // *swarm.BuildSettings by production scope
}

// versionMismatch remembers a builder of another release until its file is replaced.
type versionMismatch struct {
	file fs.FileInfo
	err  error
}

// New returns a Runner.
func New(config Config) *Runner {
	return &Runner{config: config, caches: caches(config.Dir), slot: make(chan struct{}, 1), idle: make(chan struct{}, 1)}
}

// Status reports whether the node can build.
func (r *Runner) Status() swarm.BuilderStatus {
	if _, err := r.findBuilder(); err != nil {
		return swarm.BuilderStatus{Reason: err.Error()}
	}
	return swarm.BuilderStatus{Ready: true}
}

// Check returns the builder's path if this host can build. Unlike Status, which is called periodically,
// it also starts the builder and opens a loop device.
func Check(ctx context.Context) (string, error) {
	path, err := buildproto.Find()
	if err != nil {
		return "", err
	}
	return path, cmp.Or(buildproto.Check(ctx, path), checkControllers(), checkDiskSupport(), checkFreeLoop())
}

// findBuilder returns the builder's path if the node has everything that a build needs.
func (r *Runner) findBuilder() (string, error) {
	path, err := buildproto.Find()
	if err != nil {
		return "", err
	}
	file, err := os.Stat(path)
	if err != nil {
		return "", err
	}
	if m := r.mismatch.Load(); m != nil && os.SameFile(m.file, file) && m.file.ModTime().Equal(file.ModTime()) {
		return "", m.err
	}
	if err := checkControllers(); err != nil {
		return "", err
	}
	return path, checkDiskSupport()
}

// Run waits for earlier builds, runs the job, and removes its sandbox. If the build fails or exceeds
// a limit, the error is a *buildproto.Failure.
func (r *Runner) Run(ctx context.Context, job Job) error {
	r.builds.Add(1)
	defer r.endBuild(&job)
	select {
	case r.slot <- struct{}{}:
		defer func() { <-r.slot }()
	case <-ctx.Done():
		return ctx.Err()
	}
	r.scope.Store(job.Scope)
	builder, err := r.findBuilder()
	if err != nil {
		return err
	}
	job.Settings = job.Settings.Defaulted()
	ctx, cancel := context.WithTimeoutCause(ctx, job.Settings.Timeout, timeoutFailure(job.Settings.Timeout))
	defer cancel()

	defer r.throttles.reset()
	s := &sandbox{config: r.config, caches: r.caches, job: job, throttles: &r.throttles, stopThrottle: func() {}}
	if err = s.open(ctx, builder); err == nil {
		err = s.run(ctx)
	}
	if file, _ := os.Stat(builder); file != nil && errors.Is(err, buildproto.ErrVersion) {
		r.mismatch.Store(&versionMismatch{file, err})
	}
	if err != nil {
		err = s.explain(ctx, err)
	}
	if err := s.close(); err != nil {
		r.config.Log.Warn("failed to clean up after a build", "err", err)
	}
	return err
}

// Sweep removes what a build left behind when the daemon was killed or the node lost power. The
// kernel has already ended its processes and released its mounts. No build may be running.
func (r *Runner) Sweep() error {
	if _, err := os.Stat(r.config.Dir); errors.Is(err, fs.ErrNotExist) {
		return nil // the node has never built
	}
	err := errors.Join(clearThrottle(newCgroup(r.config.Cgroup), r.caches.throttled()),
		removeCgroup(r.config.Cgroup), r.config.Network.DisconnectBuild(), os.RemoveAll(r.caches.active()))
	if err != nil {
		return fmt.Errorf("remove an interrupted build: %w", err)
	}
	return nil
}

// RemovePreviewCache removes the cache of a preview. If a build is using it, it waits for that to end.
func (r *Runner) RemovePreviewCache(ctx context.Context, scope string) error {
	if r.scope.Load() == scope {
		select {
		case r.slot <- struct{}{}:
			defer func() { <-r.slot }()
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return r.caches.remove(r.caches.path(scope, true))
}

// FreeCache removes caches for as long as needed returns true, and reports how many bytes that
// freed. The cache of a running build stays.
func (r *Runner) FreeCache(needed func() bool) (int64, error) {
	return r.caches.evict(func(int64) bool { return needed() })
}
