package manager

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// replaceLostImages switches all retained revisions from images that no node has to their rebuilt
// successors. Only the digests differ, so nothing is admitted or rolled out.
func (r *renderer) replaceLostImages(ctx context.Context) (failed error) {
	for _, record := range r.store.View().Stacks() {
		replace := store.ReplaceImages{
			Stack: record.Name, Version: record.Version, Contents: map[swarm.Digest]swarm.Digest{}, Specs: map[swarm.Digest]swarm.Digest{},
		}
		var err error
		for _, content := range contentsOf(record) {
			err = errors.Join(err, r.addReplacement(ctx, &replace, content))
		}
		if err == nil && len(replace.Contents) > 0 {
			err = r.propose(ctx, store.Command{UpdateBuilds: &store.UpdateBuilds{Replace: &replace}})
		}
		if err != nil {
			failed = errors.Join(failed, fmt.Errorf("replace the lost images of stack %s: %w", record.Name, err))
		}
	}
	return failed
}

// addReplacement stores a revision with its rebuilt images, if it has any. Services that follow a
// changed one keep their specs, so that they are not restarted; see keepFollowed.
func (r *renderer) addReplacement(ctx context.Context, replace *store.ReplaceImages, content swarm.Digest) error {
	old, err := r.content(ctx, content)
	if old == nil || replace.Contents[content] != "" {
		return err
	}
	view, stack, changed := r.store.View(), *old, false
	stack.Services = slices.Clone(old.Services)
	for i := range stack.Services {
		service := &stack.Services[i]
		build, _ := view.Build(imageOwner(old, *service).BuildID)
		if lost := service.Task.Manifest; lost == "" || view.ImageAvailable(lost) || !builds.Usable(view, build) {
			continue
		}
		service.Task.Manifest, service.Image.Manifest = build.Image.Manifest, build.Image.Manifest
		if replace.Specs[service.Spec] == "" {
			if replace.Specs[service.Spec], err = r.put(ctx, service.Task); err != nil {
				return err
			}
		}
		service.Spec, changed = replace.Specs[service.Spec], true
	}
	if changed {
		replace.Contents[content], err = r.put(ctx, &stack)
	}
	return err
}
