package manager

import (
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/unreviewed"
	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/policy/rulefile"
	"github.com/gitswarm/gitswarm/swarm"
)

// runBuilds runs the build queue for one leader term.
func (l *leader) runBuilds(ctx context.Context) error {
	if l.agents.builds == nil {
		return nil
	}
	r := l.commits.renderer
	controller := builds.New(builds.Config{
		Store: l.store, Blobs: l.blobs, Git: l.config.Syncer, Agents: l.agents.builds, Images: l.images, Log: l.log,
		Content: l.content, Retained: contentsOf, Running: status.Running, External: r.external,
		Base: r.baseImage, Built: l.acceptBuilt, Rebuilt: r.replaceLostImages,
		Credential: func(ctx context.Context, source swarm.Source) (swarm.Credential, error) {
			return sources.Credential(ctx, l.blobs, source.Credential)
		},
	})
	l.builds.Store(controller)
	defer l.builds.CompareAndSwap(controller, nil)
	return controller.Run(ctx)
}

// BuildLog writes the output of a build as text. With follow, it continues until the build has ended.
func (m *Manager) BuildLog(ctx context.Context, id string, follow bool, w io.Writer) error {
	controller := m.builds.Load()
	if controller == nil {
		return store.ErrNotLeader
	}
	return controller.WriteLog(ctx, id, follow, w)
}

// baseImage checks an image that a Dockerfile names, and tells the node how to pull it.
func (r *renderer) baseImage(ctx context.Context, build swarm.Build, image string) (pull swarm.PullRequest, err error) {
	if build.Preview != "" {
		ctx = unreviewed.Mark(ctx)
	}
	if err := r.checkBaseImage(ctx, build, image); err != nil {
		return pull, err
	}
	if pull.Image, pull.Manifest = image, build.Bases[image]; pull.Manifest == "" {
		if pull.Manifest, err = r.resolveBase(ctx, image); err != nil {
			return pull, err
		}
	}
	pull.Access, err = RegistryAccess(r.store, r.blobs)(ctx, swarm.RegistryOf(image))
	return pull, err
}

func (r *renderer) resolveBase(ctx context.Context, image string) (swarm.Digest, error) {
	facts := map[string]swarm.ImageFacts{image: {}}
	err := r.resolveImages(ctx, facts)
	if err != nil && ctx.Err() == nil && !errors.Is(err, registry.ErrUnreachable) {
		err = &builds.InputError{Err: err}
	}
	return facts[image].Manifest, err
}

// checkBaseImage applies the rules of the source's branch for each stack that waits for the build.
// None does while a lost image is rebuilt: rules apply to changes only.
func (r *renderer) checkBaseImage(ctx context.Context, build swarm.Build, image string) error {
	view := r.store.View()
	for _, service := range build.Services {
		record, _ := view.Stack(service.Stack())
		if !record.AwaitsBuild() {
			continue
		}
		rules, err := r.buildRules(view, build)
		if err != nil {
			return fmt.Errorf("read policy rules: %w", err)
		}
		stack, err := r.content(ctx, record.Head.Content)
		if err != nil {
			return err
		}
		for _, set := range rules {
			place := func(string, string) (string, int) { return build.File, 0 }
			if refused := refusals(set.BaseImageOffences(*stack, service.Name(), image, r.now(), place)); len(refused) > 0 {
				return &builds.InputError{Err: errors.New(refused[0].Text)}
			}
		}
	}
	if build.Preview != "" {
		return r.checkPreviewImage(view, build.Source, image)
	}
	return nil
}

func (r *renderer) buildRules(view *store.View, build swarm.Build) ([]*rulefile.Set, error) {
	source, _ := view.Source(build.Source)
	base, err := r.baseRules(source)
	if err != nil && build.Upload != "" { // `apply` works while the repository is unreachable
		base, err = &rulefile.Set{}, nil
	}
	if err != nil {
		return nil, err
	}
	return r.customRules(view, base)
}

// checkPreviewImage applies `previews.images`. A pull request could otherwise copy any image that the
// cluster has credentials for.
func (r *renderer) checkPreviewImage(view *store.View, id swarm.SourceID, image string) error {
	source, _ := view.Source(id)
	head, err := r.config.Syncer.Commit(source, source.Status.Head)
	if err != nil {
		return fmt.Errorf("read preview settings: %w", err)
	}
	config, err := gitsync.FindPreviews(head.Tree, gitsync.Search{Path: source.Path, Rule: source.Discovery})
	switch {
	case err != nil:
		return fmt.Errorf("read preview settings: %w", err)
	case config == nil:
		err = errors.New("previews are no longer enabled in gitswarm.yaml")
	default:
		err = previews.Limits(*config).CheckImage(image)
	}
	if err != nil {
		return &builds.InputError{Err: err}
	}
	return nil
}

// markBuildBlobs adds the blobs that builds refer to.
func markBuildBlobs(live map[swarm.Digest]bool, all []swarm.Build) {
	for _, build := range all {
		live[build.Definition], live[build.Upload], live[build.Log] = true, true, true
		for _, secret := range build.Secrets {
			live[secret] = true
		}
	}
}
