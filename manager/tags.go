package manager

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// Tag returns what an image's tag pointed to when a registry was asked last: for a commit,
// a plan of the tracked branch or a retry. It asks none.
func (s *clusterState) Tag(image string) (swarm.Digest, bool) { return s.registry.Known(image) }

// Moved names the images of a stack's newest commit whose tags point to something
// else by now than what the cluster has pinned.
func (m *Manager) Moved(ctx context.Context, name swarm.StackName) ([]string, error) {
	record, err := m.record(name)
	if err != nil {
		return nil, err
	}
	head := record.Head
	if head.Content == "" {
		head = record.Accepted
	}
	stack, err := m.content(ctx, head.Content)
	if err != nil || stack == nil {
		return nil, err
	}
	pulled := slices.DeleteFunc(slices.Clone(stack.Services), func(s swarm.Service) bool { return isBuilt(imageOwner(stack, s)) })
	now := make(map[string]swarm.ImageFacts)
	for _, service := range pulled {
		now[service.Task.Image] = swarm.ImageFacts{}
		m.registry.Forget(service.Task.Image)
	}
	if err := m.resolveImages(ctx, now); err != nil {
		return nil, err
	}
	var moved []string
	for _, service := range pulled {
		if image := service.Task.Image; now[image].Manifest != service.Image.Manifest && !slices.Contains(moved, image) {
			moved = append(moved, image)
		}
	}
	return moved, nil
}
