package nodeagent

import (
	"context"
	"io"
	"log/slog"

	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/testhook"
	"github.com/gitswarm/gitswarm/internal/util/bytesize"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/nodeagent/internal/builds"
	"github.com/gitswarm/gitswarm/nodeagent/network"
	"github.com/gitswarm/gitswarm/nodeagent/runtime"
	"github.com/gitswarm/gitswarm/swarm"
)

// Builder builds images on a node.
type Builder struct {
	runner *builds.Runner
	images *runtime.Runtime
	log    *slog.Logger
	custom buildFunc // replaces runner and images in tests
}

// buildFunc builds an image from a tar archive of files, and stores it in the node's runtime.
type buildFunc = func(request wire.BuildRequest, files io.Reader) (*buildproto.Result, error)

func init() {
	testhook.NewBuilder = func(build buildFunc) *Builder { return &Builder{custom: build} }
}

// BuilderMain must be called at the start of every program that uses a Builder. It does not return
// in the first process of a build.
func BuilderMain() { builds.Main() }

// CheckBuilder returns the path of gitswarm-builder, or the reason why this host cannot build images.
func CheckBuilder(ctx context.Context) (string, error) { return builds.Check(ctx) }

// NewBuilder returns a Builder, after removing what an interrupted build left behind.
func NewBuilder(containers *runtime.Runtime, links *network.Network, log *slog.Logger) *Builder {
	dir, cgroup := containers.BuilderPaths()
	runner := builds.New(builds.Config{Dir: dir, Cgroup: cgroup, Network: links, Log: log})
	if err := runner.Sweep(); err != nil {
		log.Warn("failed to clean up after a build", "err", err)
	}
	return &Builder{runner: runner, images: containers, log: log}
}

// Status reports whether the node can build.
func (b *Builder) Status() swarm.BuilderStatus {
	if b.custom != nil {
		return swarm.BuilderStatus{Ready: true}
	}
	return b.runner.Status()
}

// Throttle returns the resource for which the running build has been throttled for a while, if any.
func (b *Builder) Throttle() swarm.BuildThrottle {
	if b.custom != nil {
		return ""
	}
	return b.runner.Throttle()
}

// ClearCache removes the build cache, except for the part that a running build uses.
func (b *Builder) ClearCache() { b.freeCache(func() bool { return true }) }

// makeSpareCaches prepares build caches for new previews until ctx ends. The Builder may be nil.
func (b *Builder) makeSpareCaches(ctx context.Context) error {
	if b != nil && b.custom == nil {
		b.runner.MakeSpares(ctx)
	}
	return nil
}

// removePreviewCache removes the build cache of a preview's stack. The Builder may be nil.
func (b *Builder) removePreviewCache(ctx context.Context, scope string) error {
	if b == nil || b.custom != nil {
		return nil
	}
	return b.runner.RemovePreviewCache(ctx, scope)
}

// freeCache removes build caches while needed returns true, and reports whether it removed any. The
// Builder may be nil.
func (b *Builder) freeCache(needed func() bool) bool {
	if b == nil || b.custom != nil {
		return false
	}
	freed, err := b.runner.FreeCache(needed)
	if err != nil {
		b.log.Warn("failed to remove the build cache", "err", err)
	}
	if freed > 0 {
		b.log.Info("build cache removed", "size", bytesize.Text(freed))
	}
	return freed > 0
}
