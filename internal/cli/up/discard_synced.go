package up

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// The files that an earlier `up --watch` synced may have changed or been reverted since. If the image is
// the same as before, no deployment replaces the containers that have them, so `up` restarts those.

// discardSynced keeps new containers from getting those files, once per command. It restarts the services
// that have exited with them at once, because the stack may not become healthy otherwise.
func (d *deployer) discardSynced(ctx context.Context, stack swarm.StackName) (err error) {
	if d.discarded {
		return nil
	}
	for range maxDeliveryFailures { // the node may still be starting
		if d.outdated, err = d.requestDiscard(ctx, stack); err == nil || sleep.For(ctx, pollInterval) != nil {
			break
		}
	}
	if d.discarded = true; err == nil {
		_, err = d.restartOutdated(ctx, stack, false)
	}
	if err != nil {
		return fmt.Errorf("containers may keep files that an earlier --watch synced: %w", err)
	}
	return nil
}

// requestDiscard returns the IDs of the tasks that have synced files.
func (h *host) requestDiscard(ctx context.Context, stack swarm.StackName) ([]string, error) {
	tasks, _ := h.replicas(ctx, string(stack)) // a stack that waits for its first build has none
	tasks = slices.DeleteFunc(tasks, neverRan)
	if len(tasks) == 0 {
		return nil, nil
	}
	target := tasks[len(tasks)-1]
	if at := slices.IndexFunc(tasks, isRunning); at >= 0 {
		target = tasks[at]
	}
	var ids strings.Builder
	err := h.attach(ctx, "/v1/copy", control.CopyRequest{Target: target.ID, Path: "/", Sync: true}, nil, &ids)
	return strings.Fields(ids.String()), err
}

// restartOutdated restarts the services that run with discarded files or, if running is false, those whose
// last container has exited with them. It reports whether there were any.
func (d *deployer) restartOutdated(ctx context.Context, stack swarm.StackName, running bool) (bool, error) {
	if len(d.outdated) == 0 {
		return false, nil
	}
	tasks, err := d.replicas(ctx, string(stack))
	var services []string
	for i, task := range tasks {
		last := !slices.ContainsFunc(tasks[i+1:], func(t status.Task) bool { return t.Service == task.Service })
		if slices.Contains(d.outdated, task.ID) && isRunning(task) == running && (running || last) {
			services = append(services, swarm.ServiceID(task.Service).Name())
		}
	}
	if err != nil || len(services) == 0 {
		return false, err
	}
	slices.Sort(services)
	fmt.Fprintln(d.app.Stderr, "discarding the files that an earlier --watch synced")
	return true, d.restart(ctx, stack, slices.Compact(services)...)
}
