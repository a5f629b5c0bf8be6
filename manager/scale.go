package manager

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/internal/scale"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Scale sets the replicas of services until a revision changes them.
func (m *Manager) Scale(ctx context.Context, name swarm.StackName, replicas map[string]int, by string) error {
	_, stack, err := m.revision(ctx, name, revisions.Base)
	if err != nil {
		return fmt.Errorf("scale %s: %w", name, err)
	}
	for service, n := range replicas {
		found, ok := stack.Service(service)
		switch {
		case !ok:
			return fmt.Errorf("scale %s: %w", name, known(stack, []string{service}))
		case found.Mode != swarm.Replicated:
			return fmt.Errorf("scale %s/%s: its mode is %s; only replicated services can be scaled", name, service, found.Mode)
		case n > 1 && slices.ContainsFunc(found.Task.Networks, func(a swarm.Attachment) bool { return a.Address != "" }):
			return fmt.Errorf("scale %s/%s: its Compose file sets ipv4_address, which allows only one replica; remove that first", name, service)
		case n > 1 && found.Standby != nil:
			return fmt.Errorf("scale %s/%s: its Compose file sets x-gitswarm.standby, which allows only one replica; remove that first", name, service)
		case n < 0 || n > maxReplicas:
			return fmt.Errorf("scale %s/%s: invalid replica count %d: must be between 0 and %d", name, service, n, maxReplicas)
		}
	}
	if err := m.checkScaledServers(ctx, stack, replicas); err != nil {
		return err
	}
	return m.operate(ctx, by, store.Operate{Stack: name, Scale: replicas})
}

// maxReplicas bounds one service, as the compose loader does.
const maxReplicas = 10_000

// addScaleEnds completes a command with the scales that the revisions which it accepts will end.
func (r *renderer) addScaleEnds(ctx context.Context, command store.Command) error {
	accept, operate := command.AcceptStacks, command.Operate
	if operate == nil && (accept == nil || !mayBeScaled(r.store.View(), accept.Stacks)) {
		return nil
	}
	all, err := r.scaleEnds(ctx, command)
	switch speaks := r.store.Speaks(swarm.ChangeLevel); {
	case speaks && operate != nil:
		operate.ScaleEnds = all
	case speaks:
		accept.ScaleEnds = all
	case accept != nil: // older managers can only end a scale at once
		for _, ends := range all {
			at := slices.IndexFunc(accept.Stacks, func(s store.AcceptStack) bool { return s.Name == ends.Stack })
			if at >= 0 {
				accept.Stacks[at].Rescale = append(accept.Stacks[at].Rescale, slices.Sorted(maps.Keys(ends.Services))...)
			}
		}
	}
	return err
}

// mayBeScaled reports whether one of the stacks has a scale, or could get one with a rename.
func mayBeScaled(view *store.View, stacks []store.AcceptStack) bool {
	return slices.ContainsFunc(stacks, func(s store.AcceptStack) bool {
		record, _ := view.Stack(s.Name)
		return len(record.Scale) > 0 || s.Was != "" || s.Transfer != nil
	})
}

func (r *renderer) scaleEnds(ctx context.Context, command store.Command) (all []store.ScaleEnds, err error) {
	before, records, err := r.store.DryRun(command)
	if err != nil {
		return nil, err
	}
	retries := command.Operate != nil && command.Operate.Retry
	for _, now := range records {
		old, _ := before.Stack(now.Name)
		if len(now.Scale) == 0 || now.Accepted.Content == old.Accepted.Content && !retries {
			continue
		}
		var loaded [3]scale.Revision
		for i, revision := range []swarm.Rendered{now.Accepted, revisions.Base(old), now.Healthy} {
			loaded[i].Commit = revision.Revision
			if loaded[i].Stack, err = r.content(ctx, revision.Content); err != nil {
				return nil, err
			}
		}
		ends := store.ScaleEnds{Stack: now.Name}
		if command.Operate == nil || command.Operate.Rollback == nil { // a rollback keeps every scale
			ends.Services = scale.Ends(now, loaded[0], loaded[1:]...)
		}
		all = append(all, ends)
	}
	return all, nil
}

// plannedScaleEnds returns the ScaleEnds that accepting a candidate would give the stack.
func (c *candidate) plannedScaleEnds(stack reconciler.View) map[string]swarm.ServiceVersion {
	return scale.Ends(stack.Record, scale.Revision{Commit: c.head.Revision, Stack: c.stack},
		scale.Revision{Commit: revisions.Base(c.record).Revision, Stack: c.before},
		scale.Revision{Commit: stack.Record.Healthy.Revision, Stack: stack.Healthy})
}

// endedScales returns the services whose scale a decision ends.
func endedScales(stack reconciler.View, decision swarm.Decision) []string {
	switch {
	case decision.Settle != nil: // only some rollback groups went back
		return scale.Ended(stack.Record, decision.Settle)
	case decision.Healthy != nil && decision.Healthy.Content == stack.Record.Accepted.Content:
		return scale.Ended(stack.Record, stack.Accepted)
	}
	return nil
}
