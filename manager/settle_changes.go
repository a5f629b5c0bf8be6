package manager

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// settleChanges gives an outcome to a stack's changes that need no rollout, such as a scale. The caller
// must have found that the reconciler has nothing to do, or a rollout might still begin. It returns when
// to check again, which is no later than requeueAt if that is set.
func (a *advancer) settleChanges(ctx context.Context, view *store.View, stack reconciler.View, requeueAt time.Time) (time.Time, error) {
	record, now := stack.Record, a.store.Now()
	if phase := record.Rollout.Phase; phase == swarm.PhaseProgressing || phase == swarm.PhaseRollingBack {
		return requeueAt, nil
	}
	for _, change := range view.OpenChanges(record.Name) {
		part := change.Part(record.Name)
		if part.State.Cause != changelog.Settling {
			continue
		}
		snapshot := a.statusOf(ctx, stack, now)
		snapshot.Endpoints = view.Endpoints() // a route may depend on another stack's authentication service
		if state, ended := snapshot.Settle(record, *part); ended {
			verdict := changelog.Settlement{Change: change.ID, Stack: record.Name, Version: record.Version, State: state}
			return requeueAt, a.propose(ctx, store.Command{SettleChange: &verdict}) // which brings the stack here again
		}
		// Some conditions of replicas end by time alone. The interval grows with the change's age.
		if next := now.Add(min(max(now.Sub(change.Began)/10, time.Second), time.Minute)); requeueAt.IsZero() || next.Before(requeueAt) {
			requeueAt = next
		}
	}
	return requeueAt, nil
}
