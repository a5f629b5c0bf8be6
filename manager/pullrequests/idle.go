package pullrequests

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/manager/previews"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// stopIdle stops previews that have reached their idle timeout. It queries the nodes for the time
// of the last request, but only for previews that may have timed out.
func (r *Runner) stopIdle(ctx context.Context, view *store.View, watch *previews.Watch) {
	if r.Requests == nil || !r.Store.Speaks(store.IdleLevel) {
		return
	}
	routed := func(stack swarm.StackName) bool {
		for task := range view.EachTask(stack) { // a service that was rolled back has no task, but may keep its route
			if endpoint, _ := view.Endpoint(task.Service); len(endpoint.Routes) > 0 && task.Status.State.Live() {
				return true
			}
		}
		return false
	}
	busy := func(stack swarm.StackName) bool {
		for task := range view.EachTask(stack) {
			if task.Run != nil && task.Status.State.Live() {
				return true
			}
		}
		return false
	}
	for _, preview := range watch.Due(view.Previews(), routed, busy, time.Now()) {
		var names []swarm.StackName
		for _, record := range preview.Stacks {
			names = append(names, record.Name)
		}
		idleFor, err := r.Requests.Quiet(ctx, names)
		if err != nil {
			r.Log.Info("cannot determine preview idle time; keeping it running", "preview", preview.Name, "err", err)
			idleFor = []time.Duration{0}
		}
		if !watch.Stops(preview, slices.Min(idleFor), time.Now()) {
			continue
		}
		if whole, _ := view.PreviewEnvironment(preview.Source, preview.Name); whole.Change != 0 { // one of an earlier release keeps the others
			for _, record := range whole.Stacks {
				if !slices.Contains(names, record.Name) {
					names = append(names, record.Name) // it has no domain, and sleeps with those that do
				}
			}
		}
		stop := &store.SetIdle{Stacks: names, Idle: true, Index: view.Index(), Why: "no request for " + status.Ago(preview.IdleAfter)}
		if _, err := r.Store.Propose(ctx, store.Command{SetIdle: stop}); err != nil && ctx.Err() == nil {
			r.Log.Warn("failed to stop idle preview; will retry", "preview", preview.Name, "err", err)
		}
	}
}

// WakePreview restarts a stack that was stopped for inactivity and reports whether it was idle.
// It serves API calls such as exec. Routed HTTP requests wake a preview through the dispatcher.
func (r *Runner) WakePreview(ctx context.Context, stack swarm.StackName, by string) (woken bool, err error) {
	stacks := previews.Wakes(r.Store.View().Previews(), []swarm.StackName{stack})
	if len(stacks) == 0 {
		return false, nil
	}
	_, err = r.Store.Propose(ctx, store.Command{By: by, SetIdle: &store.SetIdle{Stacks: stacks, Why: "wake-up requested"}})
	return err == nil, err
}
