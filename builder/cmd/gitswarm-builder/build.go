package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"

	"github.com/containerd/platforms"
	"github.com/moby/buildkit/client"
	"github.com/moby/buildkit/frontend/gateway/forwarder"
	"github.com/moby/buildkit/session"
	"github.com/moby/buildkit/session/filesync"
	"github.com/moby/buildkit/session/secrets/secretsprovider"
	"github.com/moby/buildkit/solver"
	"github.com/moby/buildkit/solver/llbsolver"
	"github.com/moby/buildkit/worker"
	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/builder/internal/buildproto"
)

// build is the one build of this process.
type build struct {
	buildproto.Request
	images   *baseImages
	progress *progress

	dockerfile dockerfile
	state      *state
	cache      *buildCache
	times      *fileTimes
	dirs       filesync.StaticDirSource
	paths      []string // read from the main context
}

func (b *build) run(ctx context.Context) (_ *buildproto.Result, err error) {
	for _, path := range []string{b.StateDir, b.OutputDir, b.Context, b.Cgroup} {
		if !filepath.IsAbs(path) {
			return nil, fmt.Errorf("invalid request: %q is not an absolute path", path)
		}
	}
	b.Platform = cmp.Or(b.Platform, platforms.Format(nativePlatform()))
	if b.dockerfile, err = readDockerfile(b.Request); err != nil {
		return nil, err
	}
	if err := suppressSync(); err != nil {
		return nil, err
	}
	if err := b.openCache(ctx); err != nil {
		return nil, fmt.Errorf("open the build cache: %w", err)
	}
	if err := disableSSH(b.state.runDir); err != nil {
		return nil, err
	}
	b.times = loadFileTimes(b.state, b.Name)
	options, err := b.frontendOptions()
	if err != nil {
		return nil, err
	}
	return b.solve(ctx, options)
}

// solve runs the Dockerfile as one job of BuildKit's solver.
func (b *build) solve(ctx context.Context, options map[string]string) (*buildproto.Result, error) {
	sessions, sessionID, err := b.startSession(ctx)
	if err != nil {
		return nil, fmt.Errorf("start a BuildKit session: %w", err)
	}
	// Only the bridge of llbsolver is used. A job without entitlements is refused all of them.
	bridges, err := llbsolver.New(llbsolver.Opt{WorkerController: b.cache.workers, SessionManager: sessions})
	if err != nil {
		return nil, err
	}
	job, err := solver.NewSolver(solver.SolverOpt{
		DefaultCache: b.cache.keys,
		ResolveOpFunc: func(v solver.Vertex, builder solver.Builder) (solver.Op, error) {
			op, err := b.cache.ResolveOp(v, bridges.Bridge(builder), sessions, worker.ProxyOpt{})
			if err != nil {
				return nil, err
			}
			return b.cache.restrict(v, op), nil
		},
	}).NewJob(sessionID)
	if err != nil {
		return nil, err
	}
	job.SessionID = sessionID
	defer b.watch(job)()

	result, err := forwarder.NewGatewayForwarder(b.cache.workers.Infos(), b.runFrontend).
		Solve(ctx, bridges.Bridge(job), b.cache.Executor(), options, nil, sessionID, sessions)
	if err != nil {
		return nil, dockerfileError{err}
	}
	return b.export(ctx, result, sessionID)
}

// watch reports a job's progress. The returned function ends the job and waits for the last report.
func (b *build) watch(job *solver.Job) func() {
	statuses := make(chan *client.SolveStatus)
	var group errgroup.Group
	group.Go(func() error { return job.Status(context.Background(), statuses) })
	group.Go(func() error {
		for status := range statuses {
			b.progress.update(status)
		}
		return nil
	})
	return func() {
		job.CloseProgress()
		if err := errors.Join(group.Wait(), job.Discard()); err != nil {
			b.progress.warn(err.Error())
		}
	}
}

// startSession serves the contexts and secrets to BuildKit, in memory, until ctx is done.
func (b *build) startSession(ctx context.Context) (*session.Manager, string, error) {
	manager, err := session.NewManager()
	if err != nil {
		return nil, "", err
	}
	s, err := session.NewSession(ctx, b.Name)
	if err != nil {
		return nil, "", err
	}
	s.Allow(filesync.NewFSSyncProvider(b.dirs))
	s.Allow(secretsprovider.FromMap(b.Secrets))
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		return s.Run(ctx, func(ctx context.Context, _ string, header map[string][]string) (net.Conn, error) {
			ours, theirs := net.Pipe()
			group.Go(func() error { return manager.HandleConn(ctx, theirs, header) })
			return ours, nil
		})
	})
	_, err = manager.Get(ctx, s.ID(), false)
	return manager, s.ID(), err
}

// close leaves the state directory ready for the next build, and empty if in doubt.
func (b *build) close(discard bool) error {
	if b.state == nil {
		return nil
	}
	var err error
	if !discard && b.times != nil {
		err = errors.Join(b.times.save(), b.cache.prune(context.Background(), b.CacheBytes))
		if err == nil {
			err = b.state.markClean()
		}
	}
	if discard || err != nil {
		err = errors.Join(err, b.state.discard())
	}
	return errors.Join(err, b.state.close())
}
