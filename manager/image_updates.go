package manager

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/imageedit"
	"github.com/gitswarm/gitswarm/internal/imageedit/versions"
	"github.com/gitswarm/gitswarm/manager/api/markdown"
	"github.com/gitswarm/gitswarm/manager/forge"
	"github.com/gitswarm/gitswarm/manager/internal/imageupdate"
	"github.com/gitswarm/gitswarm/manager/internal/recoverypoint"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// imageUpdates holds the parts of a manager that implement x-gitswarm.update.
type imageUpdates struct {
	controller *imageupdate.Controller
	gate       recoverypoint.BackupGate
	forges     forges
}

func (m *Manager) setUpImageUpdates() {
	m.updates.gate.Backups, m.updates.forges = adaptForImageUpdates(m.config)
	m.updates.gate.Contents = m.content
	m.updates.controller = imageupdate.New(imageupdate.Config{
		Store: m.store, Registry: m.registry, Git: m.config.Syncer, Sources: updateSources{m}, Contents: m.content, Log: m.log,
		Blob: m.blobs.Get, Platform: func() string { return platform(m.placer.Nodes()) },
	})
}

// OutdatedImages compares the images of a stack, or of all stacks, with their registries.
func (m *Manager) OutdatedImages(ctx context.Context, stack swarm.StackName, refresh bool) ([]control.OutdatedImage, error) {
	return m.updates.controller.Outdated(ctx, stack, refresh)
}

// SigningKey returns the public key that signs the commits of image updates.
func (m *Manager) SigningKey(ctx context.Context) (string, error) {
	return m.updates.controller.SigningKey(ctx)
}

// awaitBackups adds an obstacle while a rollout waits for its recovery points, and reports whether it did.
func (a *advancer) awaitBackups(ctx context.Context, view *store.View, stack *reconciler.View, now time.Time) bool {
	return len(stack.Obstacles) == 0 && a.updates.gate.Hold(ctx, view, stack, now)
}

// pollBackups returns when to reconcile a stack that waits for backups and is otherwise due at askAt.
func pollBackups(askAt, now time.Time) time.Time {
	if poll := now.Add(recoverypoint.BackupPoll); askAt.IsZero() || poll.Before(askAt) {
		return poll
	}
	return askAt
}

// planRecoveryPoints adds the recovery points that precede the rollout to a plan.
func (p *planner) planRecoveryPoints(ctx context.Context, stack reconciler.View, plan *control.StackPlan) {
	points, err := p.updates.gate.RecoveryPoints(ctx, p.view, stack, p.store.Now())
	if err != nil {
		plan.Waits = append(plan.Waits, "would wait: "+err.Error())
	}
	var steps []swarm.Step
	for _, point := range points {
		steps = append(steps, swarm.Step{Verb: swarm.Adjust, Stack: plan.Name, Why: point.Describe()})
		for _, service := range stoppedFor(point, stack.Record.Name, stack.Healthy.WithoutPreStart()) {
			why := "while the files of volume " + point.Name.Shown() + " are archived; it then starts again"
			steps = append(steps, swarm.Step{Verb: swarm.Stop, Stack: plan.Name, Service: service, Why: why})
		}
	}
	plan.Plan.Steps = slices.Insert(plan.Plan.Steps, 0, steps...)
}

// stoppedFor returns the services of a running stack that stop for a recovery point, because it asks for them by name
// and archives files on a schedule of its own.
func stoppedFor(point recoverypoint.Point, name swarm.StackName, running *swarm.Stack) []string {
	for _, s := range running.Services {
		stops := s.Backup != nil && s.Backup.BeforeMigrations && s.Backup.Schedule != "" && !s.Backup.Dumps()
		if stops && !point.Free && swarm.NewVolumeID(name, s.Backup.Volume) == point.Volume {
			return volumeUsers(running, s.Backup.Volume)
		}
	}
	return nil
}

// planImageUpdates warns of update policies that cannot work.
func (c *candidate) planImageUpdates(plan *control.StackPlan) {
	for _, s := range c.stack.Services {
		if !versions.Tracked(s) {
			continue
		}
		reason := versions.CheckTrack(s.Task.Image, s.ImageUpdate.Track)
		if c.loaded.HasSecret(s.Task.Image) {
			reason = "the image comes from an encrypted file; move its tag to a plain file"
		}
		if reason != "" {
			f := swarm.Finding{Rule: "services." + s.Name + ".x-gitswarm.update", Class: swarm.Warned, Service: s.Name, Text: "has no effect: " + reason}
			f.File, f.Line = c.place(s.Name, "x-gitswarm.update")
			plan.Findings = append(slices.Clip(plan.Findings), f)
		}
	}
}

// updateSources implements imageupdate.Sources.
type updateSources struct{ m *Manager }

func (u updateSources) Credential(ctx context.Context, source swarm.Source) (swarm.Credential, error) {
	return sources.Credential(ctx, u.m.blobs, source.Credential)
}

func (u updateSources) CheckCurrent(ctx context.Context) error { return u.m.CheckCurrent(ctx) }

func (u updateSources) Forge(ctx context.Context, source swarm.Source, kind, token string) (*forge.Repository, error) {
	if u.m.updates.forges == nil {
		return nil, errors.New("this manager does not open pull requests")
	}
	return u.m.updates.forges.Forge(ctx, source, "image_updates", kind, token)
}

func (u updateSources) Edit(
	ctx context.Context, source swarm.Source, commit *gitsync.Commit, stack swarm.StackName, changes []swarm.ImageChange,
) (imageupdate.Edit, error) {
	editor := imageedit.Editor{
		Files: commit.Tree, Tree: u.m.decryptingTree(ctx, keyringOf(u.m.store.View(), source.ID, ""), commit.Tree),
		Search: search(u.m.store.View(), source), Limits: u.m.config.Limits,
	}
	editor.Search.Environment = source.EnvironmentName()
	var storedErr error
	editor.Stored = func(environment string, stack swarm.StackName) map[string]string {
		view := u.m.store.View()
		record, _ := view.Stack(stack)
		if owner, _ := view.Source(record.Source); owner.EnvironmentName() != environment {
			return nil // the environment's stack of this name runs on another cluster
		}
		values, err := u.m.ExposedVariables(ctx, stack)
		storedErr = cmp.Or(storedErr, err)
		return values
	}
	defer editor.Close()
	var targets []imageedit.Target
	for _, c := range changes {
		targets = append(targets, imageedit.Target{Stack: stack, Service: c.Service, Image: c.To})
	}
	result, err := editor.Set(ctx, targets)
	edit := imageupdate.Edit{Files: result.Files, Overridden: errors.Is(err, imageedit.ErrStored)}
	for _, other := range result.Others {
		name := string(swarm.NewServiceID(other.Stack, other.Service))
		edit.Others = append(edit.Others, strings.TrimSuffix(name+" in "+other.Environment, " in "))
	}
	return edit, cmp.Or(storedErr, err)
}

func (u updateSources) Plan(ctx context.Context, source swarm.SourceID, stack swarm.StackName, branch string) (string, error) {
	result, err := u.m.Plan(ctx, control.PlanRequest{Source: source, Stack: stack, Ref: branch})
	if err != nil {
		return "", err
	}
	return markdown.Plan(control.PlanOf(result, u.m.store.View().Nodes())), nil
}

func (u updateSources) Sync(ctx context.Context, source swarm.SourceID) error {
	if reviews := u.m.config.Reviews; reviews != nil {
		reviews.Announce(source)
	}
	return u.m.SyncSource(ctx, source)
}
