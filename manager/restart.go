package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/builds"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Redeploy replaces the tasks of services; with pull, their images are
// resolved anew first. No services means all of the stack's.
func (m *Manager) Redeploy(ctx context.Context, name swarm.StackName, services []string, pull bool, by string) error {
	if !pull {
		return m.Restart(ctx, name, services, by)
	}
	return m.renew(ctx, name, builds.Renewal{Services: services, Pull: true}, by)
}

// Rebuild builds the images of services again without the build cache, and deploys them. With pull, it
// also resolves image tags again. No services means all of the stack's.
func (m *Manager) Rebuild(ctx context.Context, name swarm.StackName, services []string, pull bool, by string) error {
	if !m.store.Speaks(swarm.ComposeLevel) {
		return fmt.Errorf("restart %s: a manager runs an older version that cannot force a rebuild; run `gitswarm cluster upgrade`", name)
	}
	return m.renew(ctx, name, builds.Renewal{Services: services, Pull: pull, NoCache: true}, by)
}

// renew deploys a stack with new images.
func (m *Manager) renew(ctx context.Context, name swarm.StackName, renewal builds.Renewal, by string) error {
	record, stack, err := m.revision(ctx, name, func(r swarm.StackRecord) swarm.Rendered { return r.Accepted })
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if err := known(stack, renewal.Services); err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if renewal.NoCache && !slices.ContainsFunc(stack.Services, func(s swarm.Service) bool { return isBuilt(s) && renewal.Selects(s) }) {
		return fmt.Errorf("restart %s: --no-cache has no effect, because no selected service is built; use --pull to pull newer images", name)
	}
	if unrelated, err := m.failedWithSameImages(ctx, record, stack); err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	} else if unrelated {
		return m.redeployBase(ctx, record, renewal, by)
	}
	if moved, err := m.rebaseHead(ctx, record, renewal, by); moved || err != nil {
		return err
	}
	head, err := m.resolveAnew(ctx, record, stack, renewal)
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	failedBefore := slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == head.Content })
	rolledBack := revisions.Base(record).Revision != head.Revision && record.Rollout.Phase != swarm.PhasePaused
	isNewest := record.Head.Revision == head.Revision && record.Head.Variables == head.Variables && !record.Head.Unbuilt
	switch {
	case head.Unbuilt:
		return m.redeployUnbuilt(ctx, record, head, by)
	case failedBefore && rolledBack:
		return m.redeployBase(ctx, record, renewal, by)
	case failedBefore && !isNewest && record.Head.Content != head.Content: // a retry would deploy the later commit
		return imagesFailedBefore(name)
	}
	cause := &changelog.Request{Summary: "update the images of " + cmp.Or(strings.Join(renewal.Services, ", "), "all services")}
	err = m.admit(ctx, store.Command{By: by, Change: cause, Operate: &store.Operate{Stack: name, Accept: &head}})
	needsRetry := cmp.Or(problemOf(err, name), &swarm.Problem{}).Kind == swarm.ProblemQuarantine
	if needsRetry && rolledBack {
		return m.redeployBase(ctx, record, renewal, by)
	}
	if err != nil || !failedBefore {
		return err
	}
	if record, _ = m.store.View().Stack(name); record.Head.Content != head.Content { // a commit has arrived
		return imagesFailedBefore(name)
	}
	_, err = m.switchRevision(ctx, record, control.Switch{Retry: true}, "", by) // the user asks for these images again
	return err
}

// failedWithSameImages reports whether the accepted stack is a change of variables that was taken back, and that
// selected no other image. New images are then not meant to repair it.
func (m *Manager) failedWithSameImages(ctx context.Context, record swarm.StackRecord, accepted *swarm.Stack) (bool, error) {
	base, stored := revisions.Base(record), m.store.View().Variables(record.Source, record.Name, false)
	failed := base.Revision == record.Accepted.Revision && base.Content != record.Accepted.Content
	if !failed || base.Variables == record.Accepted.Variables || stored == record.Accepted.Variables {
		return false, nil
	}
	running, err := m.content(ctx, base.Content)
	sameImage := func(a, b swarm.Service) bool { return a.Task.Image == b.Task.Image }
	return err == nil && slices.EqualFunc(running.Services, accepted.Services, sameImage), err
}

func imagesFailedBefore(name swarm.StackName) error {
	return fmt.Errorf("restart %s: the newest images have failed before; push fixed ones, or see `gitswarm stack history %[1]s`", name)
}

// redeployBase gives new images to the revision that runs in place of a commit that failed, and that
// no new image would repair.
func (m *Manager) redeployBase(ctx context.Context, record swarm.StackRecord, renewal builds.Renewal, by string) error {
	running := record
	running.Accepted = revisions.Base(record)
	stack, err := m.content(ctx, running.Accepted.Content)
	if err != nil {
		return err
	}
	next, err := m.resolveAnew(ctx, running, stack, renewal)
	switch {
	case err != nil:
		return fmt.Errorf("restart %s: %w", record.Name, err)
	case next.Unbuilt:
		return m.redeployUnbuilt(ctx, record, next, by)
	case next.Content == running.Accepted.Content:
		return nil
	case slices.ContainsFunc(record.Quarantine, func(q swarm.Quarantined) bool { return q.Content == next.Content }):
		return imagesFailedBefore(record.Name)
	}
	return m.admitUpdate(ctx, by, revisions.Instead(record, next, record.Accepted)...)
}

// resolveAnew renders the accepted stack again with fresh digests.
func (m *Manager) resolveAnew(ctx context.Context, record swarm.StackRecord, stack *swarm.Stack, renewal builds.Renewal) (swarm.Rendered, error) {
	anew := *stack
	anew.Services = slices.Clone(stack.Services)
	if err := m.rebase(ctx, record, &anew, renewal); err != nil {
		return swarm.Rendered{}, err
	}
	images := make(map[string]swarm.ImageFacts)
	for _, service := range anew.Services {
		if isBuilt(imageOwner(stack, service)) {
			continue
		}
		if renewal.Pull && renewal.Selects(service) {
			images[service.Task.Image] = swarm.ImageFacts{}
			m.registry.Forget(service.Task.Image)
		}
	}
	if err := m.resolveImages(ctx, images); err != nil {
		return swarm.Rendered{}, err
	}
	for _, service := range reconciler.Ordered(&anew) {
		facts, asked := images[service.Task.Image]
		if asked && facts.Manifest != service.Image.Manifest {
			if fromImage := service.Task.Health; fromImage != nil && fmt.Sprint(fromImage) == fmt.Sprint(service.Image.Health) {
				service.Task.Health = nil
			}
			service.Image = facts
			applyFacts(service)
		}
		if err := m.assignSpec(ctx, &anew, service, stack); err != nil {
			return swarm.Rendered{}, err
		}
	}
	head := record.Accepted
	content, err := m.put(ctx, &anew)
	head.Content, head.Unbuilt = content, len(anew.Builds) > 0
	return head, err
}

// Restart replaces the tasks of services, and of those that follow them, one at
// a time. No services means all of the stack's but its jobs.
func (m *Manager) Restart(ctx context.Context, name swarm.StackName, services []string, by string) error {
	_, stack, err := m.revision(ctx, name, revisions.Base)
	if err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if err := known(stack, services); err != nil {
		return fmt.Errorf("restart %s: %w", name, err)
	}
	if len(services) == 0 {
		services = reconciler.Restartable(stack)
	}
	if len(services) == 0 {
		return fmt.Errorf("restart %[1]s: the stack has only jobs; name the ones to run again: gitswarm restart %[1]s/SERVICE", name)
	}
	return m.operate(ctx, by, store.Operate{Stack: name, Restart: reconciler.WithFollowers(stack, services)})
}
