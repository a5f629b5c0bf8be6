package state

import (
	"context"

	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/internal/repovolume"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// contentCacheSize is the number of decoded stack definitions to cache. It is enough for the
// accepted and the last healthy revision of 2,000 stacks, which is more than one scheduling pass
// reads.
const contentCacheSize = 4000

// ShareContents makes s use the content cache of another Cluster with the same blobs. Call it before s is used.
func (s *Cluster) ShareContents(other *Cluster) { s.contents = other.contents }

// Content returns the rendered stack with the given digest, or nil if digest is empty. Content is
// immutable, so decoded stacks are cached.
func (s *Cluster) Content(ctx context.Context, digest swarm.Digest) (*swarm.Stack, error) {
	if digest == "" {
		return nil, nil
	}
	if stack, cached := s.contents.Get(digest); cached {
		return s.WithRepositoryVolumes(stack), nil
	}
	data, err := s.blobs.Get(ctx, digest)
	if err != nil {
		return nil, err
	}
	stack := new(swarm.Stack)
	if err := codec.Decode(data, stack); err != nil {
		return nil, err
	}
	*stack = stack.WithImplicitVolumes()
	s.contents.Add(digest, stack)
	return s.WithRepositoryVolumes(stack), nil
}

// WithRepositoryVolumes returns a stored revision with the volumes of the paths of the repository that have been
// written to. Unlike the rest of a revision, they depend on the cluster's state.
func (s *Cluster) WithRepositoryVolumes(stack *swarm.Stack) *swarm.Stack {
	if !stack.MayWriteRepository() {
		return stack
	}
	return repovolume.OfStored(s.Store.View(), stack).Added()
}

// Put encodes v and stores it as a blob. Stacks and specs are stored without their implicit volumes.
func (s *Cluster) Put(ctx context.Context, v any) (swarm.Digest, error) {
	switch value := v.(type) {
	case *swarm.Stack:
		v = value.WithoutImplicitVolumes()
	case swarm.TaskSpec:
		v = value.WithoutImplicitVolumes().WithRepositoryVolumes(nil)
	}
	data, err := codec.Encode(v)
	if err != nil {
		return "", err
	}
	return s.blobs.Put(ctx, data)
}

// AcceptedStacks returns the accepted content of every stack, skipping any that cannot be read.
func (s *Cluster) AcceptedStacks(view *store.View) (stacks []*swarm.Stack) {
	for _, record := range view.Stacks() {
		stack, err := s.Content(context.Background(), record.Accepted.Content)
		if err == nil && stack != nil && !record.Removing {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}

// ServiceOfTask returns the service that task was created from.
func (s *Cluster) ServiceOfTask(view *store.View, task swarm.Task) (swarm.Service, bool) {
	record, found := view.Stack(task.Service.Stack())
	if !found {
		return swarm.Service{}, false
	}
	name, spec := task.Service.Name(), task.Spec
	if task.IsPreStart() {
		name = task.Run.Step
	} else if task.Run != nil {
		spec = task.Run.Of
	}
	for _, digest := range []swarm.Digest{record.Accepted.Content, record.Healthy.Content} {
		stack, err := s.Content(context.Background(), digest)
		if err != nil {
			continue
		}
		if service, ok := stack.Service(name); ok && service.Spec == spec {
			if task.Run != nil { // it starts from the image
				service.Task = service.Task.WithoutImplicitVolumes()
			}
			return service.Replica(task.Slot), true
		}
	}
	return swarm.Service{}, false
}

// SpecOf returns the spec that a task runs with.
func (s *Cluster) SpecOf(ctx context.Context, task swarm.Task) (spec swarm.TaskSpec, err error) {
	data, err := s.blobs.Get(ctx, task.Spec)
	if err == nil {
		err = codec.Decode(data, &spec)
	}
	return spec.WithImplicitVolumes(task.Implicit), err
}

// claimsOf computes the resources and ports that a task reserves from its service's definition.
// This is needed for tasks created by builds that did not store Task.Claims.
func (s *Cluster) claimsOf(view *store.View, task swarm.Task) *swarm.Claims {
	service, found := s.ServiceOfTask(view, task)
	if !found {
		return nil
	}
	return &swarm.Claims{Resources: service.Reservations, Ports: service.Task.HostPorts}
}
