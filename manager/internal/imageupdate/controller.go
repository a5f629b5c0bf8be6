// Package imageupdate looks for newer images of services with x-gitswarm.update, and proposes them
// as pull requests or commits. It never changes what runs: an update is deployed like any other
// commit. Package versions makes the decisions, and all progress is stored in the Raft log.
package imageupdate

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	pollInterval    = 10 * time.Second // for changes of the cluster's state
	recheckInterval = time.Minute      // for a stack that has not changed; served from the cache
	failureBackoff  = 5 * time.Minute  // after an error
	forgeInterval   = 10 * time.Minute // for the state of a pull request that needs no change
	stackTimeout    = 10 * time.Minute
)

// Config holds the dependencies of a Controller. All fields are required.
type Config struct {
	Store    *store.Store
	Registry Registry
	Git      *gitsync.Syncer
	Sources  Sources
	Contents func(context.Context, swarm.Digest) (*swarm.Stack, error)
	Blob     func(context.Context, swarm.Digest) ([]byte, error)
	Platform func() string // for which deployments resolve images, so that both share a cache
	Log      *slog.Logger
}

// Sources gives access to the repositories that the cluster tracks.
type Sources interface {
	// CheckCurrent returns an error if another copy of the cluster is in charge of the repositories.
	CheckCurrent(context.Context) error
	Credential(context.Context, swarm.Source) (swarm.Credential, error)
	// Forge returns an API client. The kind and the name of the token's secret may be empty.
	Forge(ctx context.Context, source swarm.Source, kind, token string) (*forge.Repository, error)
	// Edit applies changes to the files of a commit, in memory.
	Edit(context.Context, swarm.Source, *gitsync.Commit, swarm.StackName, []swarm.ImageChange) (Edit, error)
	// Plan returns the plan of a branch as Markdown.
	Plan(ctx context.Context, source swarm.SourceID, stack swarm.StackName, branch string) (string, error)
	// Sync fetches a source, waits for the result, and has its pull requests listed again.
	Sync(context.Context, swarm.SourceID) error
}

// Edit is the result of changing images in a commit's files.
type Edit struct {
	Files  map[string][]byte
	Others []string // services that change too, because they share a line or a variable

	Overridden bool // the edit failed, because a stored variable decides the image
}

// Controller checks registries and proposes updates.
type Controller struct {
	Config
	lookups *lookups
	wake    controller.Signal
}

// New returns a Controller. It proposes nothing until Lead is called.
func New(config Config) *Controller {
	return &Controller{
		Config: config, wake: controller.NewSignal(),
		lookups: &lookups{registry: config.Registry, hosts: make(map[string]*host)},
	}
}

// target is a stack of a source. The stack may be gone while its pull request is still open.
type target struct {
	source swarm.SourceID
	stack  swarm.StackName
}

// schedule says when a target is reconciled next.
type schedule struct {
	version  uint64 // with phase, identifies the state of the stack at the last pass
	phase    swarm.Phase
	changed  time.Time // when version was first seen
	next     time.Time
	forgeDue time.Time
}

// Lead proposes updates until ctx is canceled.
func (c *Controller) Lead(ctx context.Context) error {
	var schedules map[target]schedule
	reconcile := func(ctx context.Context, r controller.Request) (never time.Time, _ error) {
		if r.Woken {
			for t, s := range schedules {
				s.next, s.forgeDue = time.Time{}, time.Time{}
				schedules[t] = s
			}
		}
		if c.Store.Speaks(swarm.BuildLevel) {
			schedules = c.reconcileAll(ctx, schedules)
		}
		c.lookups.evict(time.Now())
		return never, nil
	}
	return controller.Run(ctx, c.Log, controller.Controller{Name: "image-updates", Resync: pollInterval, Deferred: true, Wake: c.wake, Reconcile: reconcile})
}

func (c *Controller) reconcileAll(ctx context.Context, before map[target]schedule) map[target]schedule {
	schedules, began := make(map[target]schedule), time.Now()
	for _, t := range c.targets(ctx) {
		if _, done := schedules[t]; done || ctx.Err() != nil {
			continue
		}
		s, view := before[t], c.Store.View()
		record, _ := view.Stack(t.stack)
		if s.version != record.Version || s.phase != record.Rollout.Phase || time.Now().After(s.next) {
			if s.version != record.Version { // the pull request may have been merged
				s.changed, s.forgeDue = began, time.Time{}
			}
			s.version, s.phase, s.next = record.Version, record.Rollout.Phase, time.Now().Add(recheckInterval)
			controller.Step(ctx, stackTimeout)
			if err := c.reconcile(ctx, view, t, &s); err != nil && ctx.Err() == nil {
				c.Log.Warn("failed to update images; will retry", "stack", t.stack, "err", err)
				s.next = time.Now().Add(failureBackoff)
			}
		}
		schedules[t] = s
	}
	return schedules
}

// targets returns the stacks that have an update policy, stored state or a pull request. Previews
// have no source, so they are never updated.
func (c *Controller) targets(ctx context.Context) (all []target) {
	view := c.Store.View()
	for record := range view.EachStack() {
		if record.Source == "" {
			continue
		}
		head, _ := c.Contents(ctx, record.Head.Content) // the reconciler reports unreadable content
		if len(record.Updates.Services) > 0 || record.Updates.Problem != "" || head != nil && slices.ContainsFunc(head.Services, versions.Tracked) {
			all = append(all, target{record.Source, record.Name})
		}
	}
	for _, source := range view.Sources() {
		for _, proposal := range source.Proposals {
			all = append(all, target{source.ID, proposal.Stack})
		}
	}
	return all
}
