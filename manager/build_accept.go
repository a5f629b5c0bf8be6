package manager

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"

	"github.com/gitswarm/gitswarm/internal/security/secretspec"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/registry"
	"github.com/gitswarm/gitswarm/swarm"
)

// acceptBuilt accepts a stack whose images have been built. A commit goes through accept again,
// which now finds the images. Any other revision cannot be loaded again, so its stored content is
// completed instead.
func (l *leader) acceptBuilt(ctx context.Context, record swarm.StackRecord) error {
	if isNewCommit(record) {
		return l.watches.Retry(ctx, record.Source)
	}
	r := l.commits.renderer
	before, err := r.content(ctx, record.Accepted.Content)
	if err != nil {
		return err
	}
	stack, err := r.withBuiltImages(ctx, record.Head.Content)
	if err != nil {
		return err
	}
	head := withContent(record.Head, swarm.Rendered{})
	if head.Content, err = r.rerender(ctx, stack, before); err != nil {
		return err
	}
	if head, err = r.rotation().Renewed(ctx, record, head); err != nil { // secrets may have been rotated meanwhile
		return err
	}
	accept, err := r.acceptanceOf(ctx, record, head)
	if err == nil {
		err = r.resume(ctx, accept)
	}
	if errors.Is(err, errNewRisk) {
		return nil
	}
	if problem := problemOf(err, record.Name); problem != nil { // policy has changed during the build
		err = r.admitUpdate(ctx, "", revisions.Update(record, withContent(head, swarm.Rendered{}), problem))
	}
	if err != nil || record.Applied == nil {
		return err
	}
	return l.watches.Retry(ctx, record.Source) // so that the source reports how its commit differs
}

// withBuiltImages returns a copy of an unbuilt stack with the results of its builds.
func (r *renderer) withBuiltImages(ctx context.Context, content swarm.Digest) (*swarm.Stack, error) {
	unbuilt, err := r.content(ctx, content)
	if err != nil {
		return nil, err
	}
	stack := *unbuilt
	stack.Services, stack.Builds = slices.Clone(stack.Services), nil
	for i := range stack.Services {
		service := &stack.Services[i]
		build, found := r.store.View().Build(imageOwner(&stack, *service).BuildID)
		if found && build.Image.Manifest != service.Image.Manifest {
			if err := r.setImage(ctx, service, build.Image); err != nil {
				return nil, fmt.Errorf("service %s: %w", service.Name, err)
			}
		}
	}
	return &stack, nil
}

// setImage replaces the image of a stored service, including what the service inherited from it.
func (r *renderer) setImage(ctx context.Context, service *swarm.Service, image swarm.ImageFacts) error {
	spec := &service.Task
	sealed, err := r.unseal(ctx, spec) // the health check is in the secret part
	if err != nil {
		return err
	}
	if reflect.DeepEqual(spec.Health, registry.Health(nil, service.Image.Health)) && spec.Health != nil {
		spec.Health = nil
	} else if spec.Health == nil && registry.Health(nil, service.Image.Health) != nil {
		spec.Health = &swarm.Healthcheck{Test: []string{"NONE"}} // the Compose file disabled it
	}
	if spec.StopSignal == service.Image.StopSignal {
		spec.StopSignal = ""
	}
	service.Image = image
	if applyFacts(service); !sealed {
		return nil
	}
	if err := r.digestSealedRest(service); err != nil {
		return err
	}
	public, secret, err := secretspec.Split(*spec)
	if err != nil {
		return err
	}
	ref, err := r.blobs.PutSecret(ctx, secret)
	*spec = public
	secretspec.AddRef(spec, ref)
	return err
}

// imageOwner returns the service whose build provides a service's image. A pre_start step may
// inherit the image of its service.
func imageOwner(stack *swarm.Stack, service swarm.Service) swarm.Service {
	if service.InheritsImage() {
		service, _ = stack.Service(service.PreStart.Service)
	}
	return service
}

// rebase requests builds for the services that a renewal applies to.
func (m *Manager) rebase(ctx context.Context, record swarm.StackRecord, stack *swarm.Stack, renewal builds.Renewal) error {
	preview := ""
	if record.Preview != nil {
		preview = record.Preview.Name
	}
	return builds.Rebase(m.store.View(), stack, preview, renewal, func(image string) (swarm.Digest, error) {
		m.registry.Forget(image)
		return m.resolveBase(ctx, image)
	})
}

// awaitsFirstBuild reports whether a revision other than the deployed one is waiting for builds.
func awaitsFirstBuild(record swarm.StackRecord) bool {
	return record.AwaitsBuild() && record.Head.Revision != record.Accepted.Revision
}

// rebaseHead applies a renewal to a revision that is waiting for builds, and reports whether any build
// has changed. New code may not build on the old base at all.
func (m *Manager) rebaseHead(ctx context.Context, record swarm.StackRecord, renewal builds.Renewal, by string) (bool, error) {
	if !awaitsFirstBuild(record) {
		return false, nil
	}
	old, err := m.content(ctx, record.Head.Content)
	if err != nil {
		return false, err
	}
	stack, head := *old, record.Head
	stack.Services = slices.Clone(old.Services)
	err = m.rebase(ctx, record, &stack, renewal)
	if err != nil || slices.EqualFunc(old.Services, stack.Services, func(a, b swarm.Service) bool { return a.BuildID == b.BuildID }) {
		return false, err
	}
	if head.Content, err = m.put(ctx, &stack); err != nil {
		return false, err
	}
	return true, m.redeployUnbuilt(ctx, record, head, by)
}

// redeployUnbuilt lets a redeployment wait for its builds. It waits as the stack's Head, so it must
// not displace a newer commit.
func (m *Manager) redeployUnbuilt(ctx context.Context, record swarm.StackRecord, head swarm.Rendered, by string) error {
	if record.Head.Revision != head.Revision && record.Applied == nil {
		return fmt.Errorf("restart %s: cannot rebuild %s while the newer commit %s is not deployed; see `gitswarm status %[1]s`",
			record.Name, head.Revision.Short(), record.Head.Revision.Short())
	}
	return m.admitUpdate(ctx, by, revisions.Update(record, head, nil))
}
