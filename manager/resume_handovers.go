package manager

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/manager/placement"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// handoversController accepts a withdrawn commit again once the stack that made it fail has recovered.
func (r *renderer) handoversController() controller.Controller {
	withdrawn := make(map[swarm.StackName]bool)
	reconcile := func(ctx context.Context, request controller.Request) (_ time.Time, failed error) {
		view := r.store.View()
		for _, name := range changedStacks(view, request.Changes) {
			withdrawn[name] = true
		}
		for _, name := range slices.Sorted(maps.Keys(withdrawn)) {
			record, _ := view.Stack(name)
			if placement.WithdrawnFor(record) == "" {
				delete(withdrawn, name)
			} else if err := r.resumeHandover(ctx, view, record); err != nil && !errors.Is(err, store.ErrStale) {
				failed = errors.Join(failed, fmt.Errorf("resume the rollout of %s: %w", name, err))
			}
		}
		return time.Time{}, failed
	}
	return controller.Controller{Name: "handovers", Store: r.store, Reconcile: reconcile}
}

func (r *renderer) resumeHandover(ctx context.Context, view *store.View, record swarm.StackRecord) error {
	source, watched := view.Source(record.Source)
	followsGit := watched && source.Suspended == "" && !record.Frozen() && record.Applied == nil
	if !followsGit || record.VariablesPending || !placement.PeerRecovered(view, record) {
		return nil
	}
	head, err := r.rotation().Renewed(ctx, record, record.Head)
	if err != nil {
		return err
	}
	update, err := r.acceptanceOf(ctx, record, head)
	if err != nil {
		return err
	}
	return r.admitUpdate(ctx, "", update)
}
