// Package builds is the managers' side of image builds. It identifies the builds that a stack
// needs, and runs the leader's queue that carries them out on nodes.
//
// It does not parse Dockerfiles, store images or accept stacks. See DESIGN.md.
package builds

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/buildproto"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/manager/dispatcher"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// sweepInterval is how often the controller looks for lost images and obsolete records, and retries
// after an error of its own.
const sweepInterval = 10 * time.Second

// Agents runs builds on nodes.
type Agents interface {
	Build(context.Context, swarm.NodeID, wire.BuildRequest, dispatcher.BuildHandler) (*buildproto.Result, error)
	AllowImage(swarm.NodeID, swarm.Digest) (revoke func())
	ImageCommand(context.Context, swarm.NodeID, wire.ImageCommand) (wire.ImageResult, error)
}

// Images keeps the images that exist only in the cluster.
type Images interface {
	Register(context.Context, swarm.NodeID, swarm.ClusterImage) (swarm.ClusterImage, error)
	Replicate(ctx context.Context, manifest swarm.Digest, prefer ...swarm.NodeID) error
	// Restoring reports whether a lost image may still come back from a backup.
	Restoring(manifest swarm.Digest) bool
	Join(ctx context.Context, repository string, manifests []swarm.Digest) (swarm.ClusterImage, error)
}

// Config holds the dependencies of a Controller. All are required.
type Config struct {
	Store  *store.Store
	Blobs  Blobs
	Git    *gitsync.Syncer
	Agents Agents
	Images Images
	Log    *slog.Logger

	Content    func(context.Context, swarm.Digest) (*swarm.Stack, error)
	Retained   func(swarm.StackRecord) []swarm.Digest // the revisions of a stack that are kept
	Running    func(swarm.StackRecord) []swarm.Digest // those that should be running
	External   func(context.Context, swarm.FileKind, string) (swarm.Digest, error)
	Credential func(context.Context, swarm.Source) (swarm.Credential, error)
	// Base checks a base image against policy, and resolves it unless the build has pinned it.
	Base func(ctx context.Context, build swarm.Build, image string) (swarm.PullRequest, error)
	// Built is called when all images of a stack's Head are usable.
	Built func(context.Context, swarm.StackRecord) error
	// Rebuilt is called when a lost image was rebuilt with another digest.
	Rebuilt func(context.Context) error
}

// A Controller runs the build queue for one leader term.
type Controller struct {
	Config
	wake    controller.Signal
	writing chan struct{} // a lock that is held while a record is read, changed and proposed
	workers sync.WaitGroup
	logs    sync.Map // *buildLog of running attempts, by build ID

	previewCaches sync.Map // by previewCache: whether its removal is in progress

	// Only Run's goroutine uses these.
	attempts map[string]*attempt              // that are running or backing off, by build ID
	missing  map[string]time.Time             // since when the image of a deployed build has been unavailable
	notified map[swarm.StackName]uint64       // version of the record for which Built was called
	built    map[swarm.Digest][]swarm.Service // cache of eachBuiltService, by revision
	busy     bool                             // the last pass found work
}

// New returns a Controller.
func New(config Config) *Controller {
	return &Controller{
		Config: config, wake: controller.NewSignal(), writing: make(chan struct{}, 1),
		attempts: map[string]*attempt{}, notified: map[swarm.StackName]uint64{},
	}
}

// Run carries out the builds that stacks need until ctx is canceled.
func (c *Controller) Run(ctx context.Context) error {
	defer c.workers.Wait()
	reconcile := func(ctx context.Context, r controller.Request) (never time.Time, err error) {
		if r.Resync {
			controller.Report(ctx, "sweep", c.sweep(ctx, c.Store.View()))
		}
		if view := c.Store.View(); c.concerned(view, r.Changes) {
			err = c.reconcile(ctx, view)
		}
		return never, err
	}
	return controller.Run(ctx, c.Log, controller.Controller{Name: "builds", Store: c.Store, Resync: sweepInterval, Wake: c.wake, Reconcile: reconcile})
}

func (c *Controller) report(ctx context.Context, err error) {
	if err != nil && ctx.Err() == nil && !errors.Is(err, store.ErrStale) {
		c.Log.Warn("failed to update builds; retrying", "err", err)
	}
}

// concerned keeps the controller idle while nothing is being built.
func (c *Controller) concerned(view *store.View, touched store.Touched) bool {
	return c.busy || touched.Everything || slices.ContainsFunc(touched.Stacks, func(name swarm.StackName) bool {
		record, _ := view.Stack(name)
		return record.AwaitsBuild()
	})
}

// reconcile queues the builds that stacks need, cancels all others, and starts what can run.
func (c *Controller) reconcile(ctx context.Context, view *store.View) (err error) {
	wanted := map[string]bool{}
	for record := range view.EachStack() {
		if record.AwaitsBuild() {
			err = errors.Join(err, c.serve(ctx, *record, wanted))
		}
	}
	err = errors.Join(err, c.rebuildLost(ctx, wanted))
	err = errors.Join(err, c.schedule(ctx, wanted))
	c.busy = err != nil || len(wanted) > 0 || len(c.attempts) > 0
	return err
}

// serve queues the builds of a stack's Head and reports their outcome in its record.
func (c *Controller) serve(ctx context.Context, record swarm.StackRecord, wanted map[string]bool) error {
	stack, err := c.Content(ctx, record.Head.Content)
	if err != nil || stack == nil {
		return err
	}
	if problem, _ := problemOf(c.Store.View(), stack); problem.Kind != swarm.ProblemBuildFailed {
		for _, build := range stack.Builds {
			if err := c.enqueue(ctx, build, wanted); err != nil {
				return err
			}
		}
	}
	problem, built := problemOf(c.Store.View(), stack)
	if old := record.Problem; old.Kind != problem.Kind || !built && old.Text != problem.Text || !slices.Equal(old.Builds, problem.Builds) {
		update := revisions.Update(record, record.Head, &problem)
		return c.Store.Admit(ctx, store.Command{AcceptStacks: &store.AcceptStacks{Stacks: []store.AcceptStack{update}}})
	}
	if built && c.notified[record.Name] != record.Version {
		if err := c.Built(ctx, record); err != nil {
			return fmt.Errorf("accept stack %s: %w", record.Name, err)
		}
		c.notified[record.Name] = record.Version
	}
	return nil
}

// update changes a build's record, which is zero if there is none yet.
func (c *Controller) update(ctx context.Context, id string, change func(*swarm.Build)) error {
	c.writing <- struct{}{}
	defer func() { <-c.writing }()
	old, _ := c.Store.View().Build(id)
	build := old
	if change(&build); reflect.DeepEqual(old, build) {
		return nil
	}
	_, err := c.Store.Propose(ctx, store.Command{UpdateBuilds: &store.UpdateBuilds{Put: []swarm.Build{build}}})
	return err
}
