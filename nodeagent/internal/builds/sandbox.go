package builds

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	monitorInterval = 100 * time.Millisecond
	cancelGrace     = 3 * time.Second  // for the builder to save its cache after a cancellation
	exitGrace       = 15 * time.Second // for the builder to prune its cache after a build
	throttleGrace   = 30 * time.Second // for throttled cleanup, which holds up the next build
)

// sandbox holds the resources of one build. Each is nil until open has created it.
type sandbox struct {
	config Config
	caches caches
	job    Job
	limits limits

	disk    *disk
	cgroup  *cgroup
	process *process
	network *network.BuildNetwork

	throttles    *throttleReport
	stopThrottle func() // returns once the limit is lifted; may be called more than once

	running      []buildproto.Step
	discardCache bool
}

func (s *sandbox) open(ctx context.Context, builder string) (err error) {
	if err := s.openDisk(ctx); err != nil {
		s.discardCache = true
		return fmt.Errorf("create the build's disk: %w", err)
	}
	s.cgroup = newCgroup(s.config.Cgroup)
	if err := s.cgroup.create(s.limits); err != nil {
		return fmt.Errorf("create the build's cgroup: %w", err)
	}
	s.startThrottle()
	variables, proxies := proxySettings(s.job.Preview)
	var env []string
	for name, value := range variables {
		env = append(env, name+"="+value)
	}
	if s.process, err = startProcess(builder, s.disk.device, s.caches.mountPoint(), env); err != nil {
		return fmt.Errorf("start the builder: %w", err)
	}
	pid := s.process.cmd.Process.Pid
	if err := s.cgroup.add(pid); err != nil { // first, so that its startup already has idle priority
		return fmt.Errorf("confine the builder: %w", err)
	}
	egress, err := egressFor(ctx, s.job.BuildRequest, proxies)
	if err != nil {
		return err
	}
	if s.network, err = s.config.Network.ConnectBuild(fmt.Sprintf("/proc/%d/ns/net", pid), egress); err != nil {
		return err
	}
	if err := s.disk.WriteFile(resolvFile, s.network.ResolvConf, 0o644); err != nil {
		return fmt.Errorf("write the builder's resolv.conf: %w", err)
	}
	return s.process.release()
}

// startThrottle does not take the build's context, because the cleanup writes too.
func (s *sandbox) startThrottle() {
	throttle := writeThrottle{cgroup: s.cgroup, device: s.disk.device, marker: s.caches.throttled(), rate: s.job.Settings.WriteRate}
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { throttle.run(ctx, s.throttles) })
	s.stopThrottle = func() {
		cancel()
		running.Wait()
	}
}

func (s *sandbox) openDisk(ctx context.Context) error {
	settings := s.job.Settings
	if err := os.MkdirAll(s.caches.mountPoint(), 0o700); err != nil {
		return err
	}
	tight := func(int64) bool { return readCapacity(s.config.Dir).spareDisk() < min(settings.Disk, comfortDisk) }
	if _, err := s.caches.evict(tight); err != nil {
		return err
	}
	if err := limitsFor(settings, readCapacity(s.config.Dir)).check(); err != nil {
		return err
	}
	size := (settings.Cache + settings.Disk) / blockSize * 11 / 10 * blockSize // a tenth for ext4's own use
	found, err := s.caches.checkOut(s.caches.path(s.job.Scope, s.job.Preview), size)
	if err == nil && !found {
		found = s.seed(ctx, size)
	}
	s.limits = limitsFor(settings, readCapacity(s.config.Dir)) // a copy has taken space
	if err == nil && !found {
		err = formatDisk(ctx, s.caches.active(), size)
	}
	if err != nil {
		return err
	}
	if s.disk, err = mountDisk(s.caches.active()); err != nil {
		return err
	}
	return s.disk.prepare(s.limits.disk)
}

// seed gives a preview's first build a copy of production's cache, and reports whether it did.
func (s *sandbox) seed(ctx context.Context, size int64) bool {
	if !s.job.Preview || s.job.Spec.NoCache || !s.job.maySeed() {
		return false
	}
	room := roomForCopy(s.config.Dir, s.job.Settings)
	copied, err := s.caches.checkOutCopy(ctx, s.caches.path(s.job.Seed, false), size, room)
	if err != nil && ctx.Err() == nil {
		s.config.Log.Warn("failed to copy production's build cache; the preview starts without it", "err", err)
	}
	return copied
}

// run builds while it watches the limits, and waits for the builder to exit.
func (s *sandbox) run(ctx context.Context) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var monitor sync.WaitGroup
	defer monitor.Wait()
	monitor.Go(func() { s.monitor(cancel) })

	keep := context.AfterFunc(ctx, func() {
		if !s.process.exitsWithin(cancelGrace) {
			s.process.cmd.Process.Kill()
			s.process.stdout.Close()
		}
	})
	defer s.stop()
	result, err := s.build(ctx)
	keep()
	if err != nil {
		// Limits are checked before the builder exits, because it frees the space of a failed step.
		return withLocation(cmp.Or(context.Cause(ctx), s.exceeded(), err), err)
	}
	if node := readCapacity(s.config.Dir); node.freeDisk-result.Size < node.diskReserve()/2 {
		return lowDiskFailure()
	}
	layout, err := fs.Sub(s.disk.FS(), outputDir)
	if err != nil {
		return err
	}
	if err := s.job.Export(ctx, result, layout); err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

func (s *sandbox) build(ctx context.Context) (*buildproto.Result, error) {
	source, err := s.disk.OpenRoot(sourceDir)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	defer context.AfterFunc(ctx, func() { s.job.Files.Close() })()
	if err := unpack(source, s.job.Files); err != nil {
		return nil, err
	}
	if err := checkPaths(source, s.job.Spec); err != nil {
		return nil, err
	}
	handler := s.job.Handler
	handler.Step = func(step buildproto.Step) {
		s.running = slices.DeleteFunc(s.running, func(other buildproto.Step) bool { return other.ID == step.ID })
		if step.State == buildproto.Running || step.State == buildproto.Failed {
			s.running = append(s.running, step)
		}
		s.job.Handler.Step(step)
	}
	return buildproto.Run(ctx, s.process.stdin, s.process.stdout, s.request(), handler)
}

func (s *sandbox) request() buildproto.Request {
	job, spec, disk := s.job, s.job.Spec, s.caches.mountPoint()
	source := func(path string) string {
		if path == "" {
			return ""
		}
		return filepath.Join(disk, sourceDir, path)
	}
	args, _ := proxySettings(job.Preview)
	maps.Copy(args, spec.Args)
	contexts := map[string]buildproto.Context{}
	for _, named := range spec.Contexts {
		contexts[named.Name] = buildproto.Context{Dir: source(named.Path), Image: named.Image}
	}
	return buildproto.Request{
		StateDir: filepath.Join(disk, stateDir), OutputDir: filepath.Join(disk, outputDir),
		CacheBytes: job.Settings.Cache / 4 * 3, // the builder does not count metadata
		Untrusted:  job.Preview, Private: job.Upload,
		Runtime: job.Runtime, Cgroup: s.config.Cgroup, AppArmor: job.AppArmor, DNS: []string{s.network.Resolver.String()},
		Name: job.Image, Time: job.Time, Platform: job.Platform, Secrets: job.Secrets,
		Context: source(cmp.Or(spec.Context, ".")), Dockerfile: source(spec.Dockerfile), Inline: spec.Inline, Contexts: contexts,
		Args: args, Target: spec.Target, Labels: spec.Labels,
		NoCache: spec.NoCache, NoNetwork: spec.NoNetwork, ExtraHosts: spec.ExtraHosts, ShmSize: spec.ShmSize,
	}
}

// monitor runs until the builder exits. The kernel enforces the limits; monitor ends a build that has
// hit one, because its steps might otherwise retry forever or ignore the error.
//
// It runs at the daemon's priority on any CPU, so each file that it reads adds to the latency of services.
func (s *sandbox) monitor(cancel context.CancelCauseFunc) {
	guard := starvationGuard{cgroup: s.cgroup, limit: s.limits.cpus}
	for !s.process.exitsWithin(monitorInterval) {
		if err := cmp.Or(s.exceeded(), s.network.Check(), guard.update(time.Now())); err != nil {
			cancel(err)
		}
		s.throttles.observe(swarm.ThrottledCPU, guard.active, time.Now())
		if node := readDiskCapacity(s.config.Dir); node.freeDisk < node.diskReserve()/2 { // others have written too
			cancel(lowDiskFailure())
			s.process.cmd.Process.Kill()
		}
	}
}

func (s *sandbox) exceeded() error {
	switch {
	case s.cgroup.outOfMemory(), s.cgroup.nearlyOutOfMemory(s.limits.memory):
		return s.limits.memoryFailure()
	case s.cgroup.outOfPids(s.limits.pids):
		return s.limits.pidsFailure()
	case s.disk.full():
		return s.limits.diskFailure()
	}
	return nil
}

// withLocation adds the step and line that the builder reported to the cause of a failure.
func withLocation(cause, reported error) error {
	to, _ := errors.AsType[*buildproto.Failure](cause)
	if from, ok := errors.AsType[*buildproto.Failure](reported); ok && to != nil {
		to.Step, to.File, to.Line, to.Paths, to.Ignore = from.Step, from.File, from.Line, from.Paths, from.Ignore
	}
	return cause
}

// explain completes the error of a build with what only the sandbox knows.
func (s *sandbox) explain(ctx context.Context, err error) error {
	f, ok := errors.AsType[*buildproto.Failure](cmp.Or(context.Cause(ctx), err))
	switch {
	case !ok && errors.Is(err, buildproto.ErrNoResult):
		s.discardCache = true // it may be what made the builder crash
		return failure(buildproto.Internal, "%v (%s): %q", err, s.process.cmd.ProcessState, strings.TrimSpace(s.process.stderr.text.String()))
	case !ok: // the leader limits its attempts after a failure, but not after a lost connection
		return failure(buildproto.Internal, "%v", err)
	case f.Code == buildproto.DiskFull:
		f.Message, s.discardCache = s.limits.diskFailure().Error(), true // the cache may have incomplete files
	case f.Code == wire.BuildTimedOut && s.limits.cpus > 0:
		f.Message += fmt.Sprintf(", or raise --build-cpus from %g", s.limits.cpus)
	}
	if _, err := os.Lstat(s.caches.throttled()); err == nil && f.Code == wire.BuildTimedOut {
		f.Message += ", or raise --build-write-rate, because the node's disk is busy"
	}
	if f.Step == "" && f.Line == 0 && len(s.running) > 0 {
		f.Step = s.running[len(s.running)-1].Name
	}
	return f
}

// stop returns when all of the build's processes have ended.
func (s *sandbox) stop() {
	s.process.stdin.Close()
	for wait := exitGrace; !s.process.exitsWithin(wait); wait = time.Second {
		s.process.cmd.Process.Kill()
		s.cgroup.thaw()
	}
	s.process.stdout.Close()
}

func (s *sandbox) close() (err error) {
	defer time.AfterFunc(throttleGrace, s.stopThrottle).Stop()
	if s.process != nil {
		s.stop()
	}
	if s.network != nil {
		err = s.network.Close()
	}
	if s.disk != nil {
		err = errors.Join(err, s.closeDisk())
	}
	err = errors.Join(err, removeImage(s.caches.active()))
	if s.cgroup != nil {
		err = errors.Join(err, s.cgroup.remove())
	}
	return err
}

func (s *sandbox) closeDisk() error {
	keep, finish := !s.discardCache && readCapacity(s.config.Dir).spareDisk() > 0, s.disk.empty
	if keep {
		finish = s.disk.compact
	}
	err := finish()
	s.stopThrottle() // before another program can get the loop device
	if err := errors.Join(err, s.disk.unmount()); err != nil || !keep {
		return err
	}
	return s.caches.checkIn(s.caches.path(s.job.Scope, s.job.Preview), s.job.Settings.Cache)
}
