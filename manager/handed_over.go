package manager

import (
	"context"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/singlewriter"
	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// A stopped stack cannot roll out the commit that gives one of its volumes away, so its healthy revision
// keeps the writer. The new owner does not wait for that writer. In return, the writer starts again
// only if the takeover fails, even if the stack is started while it is suspended, or is rolled back automatically.

// isRetired reports whether a service of a stack's healthy revision has not run since `gitswarm stop`,
// and mounts a volume that another stack has taken over.
func (s *clusterState) isRetired(ctx context.Context, view *store.View, record swarm.StackRecord, healthy *swarm.Stack, service *swarm.Service) bool {
	handedOver := func(id swarm.VolumeID) bool {
		return ownership.Owns(healthy, id) && view.VolumeOwner(id) != record.Name && !s.takeoverFailed(ctx, view, id)
	}
	if record.Stop.At.IsZero() || service.Mode.PerNode() || !slices.ContainsFunc(ownership.Mounted(record.Name, service.Task), handedOver) {
		return false
	}
	return !slices.ContainsFunc(view.Tasks(record.Name), func(t swarm.Task) bool {
		return isTaskOf(t, service) && (t.Status.State.Live() || t.Created.After(record.Stop.At))
	})
}

// takeoverFailed reports whether a volume's owner has rolled back the revision that took it over. If that
// cannot be read, the owner is assumed to write the volume.
func (s *clusterState) takeoverFailed(ctx context.Context, view *store.View, id swarm.VolumeID) bool {
	owner, _ := view.Stack(view.VolumeOwner(id))
	if owner.Rollout.Phase != swarm.PhaseRolledBack || mayBegin(owner) {
		return false
	}
	if !changelog.RecordedBy(view.ChangesUnder(changelog.KeyOf(owner)), owner.Rollout.Over) {
		return false // a failure under an earlier release must not start a writer at the upgrade
	}
	accepted, errAccepted := s.content(ctx, owner.Accepted.Content)
	healthy, errHealthy := s.content(ctx, owner.Healthy.Content)
	return errAccepted == nil && errHealthy == nil && ownership.Owns(accepted, id) && !singlewriter.Writes(healthy, string(id))
}

func isTaskOf(task swarm.Task, service *swarm.Service) bool {
	return task.Service.Name() == service.Name && task.Spec == service.Spec
}

// withoutRetiredWriters returns a stack as the reconciler must see it: its retired writers have no
// replicas, and no stopped tasks that a start would resume.
func (s *clusterState) withoutRetiredWriters(ctx context.Context, view *store.View, stack reconciler.View) reconciler.View {
	if stack.Record.Removing || stack.Record.Stop.At.IsZero() {
		return stack
	}
	for _, w := range singlewriter.WritersOf(stack.Healthy) {
		if !s.isRetired(ctx, view, stack.Record, stack.Healthy, w.Service) {
			continue
		}
		stack.Healthy, stack.Accepted = withoutReplicas(stack.Healthy, w), withoutReplicas(stack.Accepted, w)
		stack.Tasks = slices.DeleteFunc(slices.Clone(stack.Tasks), func(t swarm.Task) bool { return isTaskOf(t, w.Service) })
		stack.Record.Scale = maps.Clone(stack.Record.Scale)
		delete(stack.Record.Scale, w.Service.Name)
	}
	return stack
}

// withoutReplicas scales a writer to zero in a revision, which may be nil, if it has the same mounts there.
func withoutReplicas(stack *swarm.Stack, w singlewriter.Writer) *swarm.Stack {
	if stack == nil {
		return nil
	}
	scaled := *stack
	scaled.Services = slices.Clone(stack.Services)
	for i, service := range scaled.Services {
		if service.Name == w.Service.Name && slices.Equal(ownership.Mounted(w.Stack, service.Task), ownership.Mounted(w.Stack, *w.Spec)) {
			scaled.Services[i].Replicas = 0
		}
	}
	return &scaled
}
