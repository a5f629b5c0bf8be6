package up

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/cli"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxCrashes is how often a service without a restart policy may exit on the first `up`. Docker Compose
// would not restart it at all; the second chance is for a database that starts next to it.
const maxCrashes = 2

// awaitStartup calls wait until the stack is healthy and stays so for swarm.CrashWindow. It gives up on a
// service that keeps crashing, and on a build that this host cannot run.
func (d *deployer) awaitStartup(ctx context.Context, s *snapshot, wait func(context.Context, time.Duration) error) error {
	deadline := time.Now().Add(d.timeout)
	waiting, stop := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer stop(nil)
	checkBuilder := sync.OnceValue(func() error { return d.daemon.CheckBuilder(ctx) })
	watcher.Go(func() {
		for sleep.For(waiting, pollInterval) == nil {
			var stack status.Stack
			if d.client.Client.Get(waiting, "/v1/stacks/"+string(s.Name), nil, &stack) != nil {
				continue // the wait reports what is wrong with the daemon
			}
			if err := cmp.Or(blockedBuild(stack, checkBuilder), d.crashLoop(waiting, s, stack)); err != nil {
				stop(err)
			}
		}
	})
	for {
		err := wait(waiting, time.Until(deadline))
		if crashed, ok := errors.AsType[*cli.ExitError](context.Cause(waiting)); ok {
			return crashed
		}
		if err != nil {
			return err
		}
		young := d.youngest(ctx, s)
		if young <= 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return &cli.ExitError{Code: status.CodeTimeout, Err: fmt.Errorf("timed out while containers keep exiting → gitswarm logs %s", s.Name)}
		}
		if err := sleep.For(ctx, young); err != nil {
			return err
		}
	}
}

// blockedBuild returns an error if a build is waiting for something that this host lacks. It checks the
// host itself, because the node's report is outdated for some seconds after a repair.
func blockedBuild(stack status.Stack, checkBuilder func() error) error {
	if !slices.ContainsFunc(stack.Builds, func(b status.Build) bool { return b.State == swarm.BuildQueued && b.Error != "" }) {
		return nil
	}
	if err := checkBuilder(); err != nil {
		return &cli.ExitError{Code: status.CodeFailed, Err: fmt.Errorf("this host cannot build images: %w", err)}
	}
	return nil
}

// replicas returns the tasks of a stack or service, without one-off commands, oldest first.
func (h *host) replicas(ctx context.Context, target string) (tasks []status.Task, err error) {
	err = h.client.Client.Get(ctx, "/v1/tasks", url.Values{"target": {target}, "all": {"true"}}, &tasks)
	slices.SortStableFunc(tasks, func(a, b status.Task) int { return a.Created.Compare(b.Created) })
	return slices.DeleteFunc(tasks, func(t status.Task) bool { return t.RunBy != "" }), err
}

// neverRan checks the exit code too, because a quick exit can be reported before the start.
func neverRan(task status.Task) bool { return task.Started == nil && task.Exit == nil }

func isRunning(task status.Task) bool {
	return task.State == swarm.TaskStarting.String() || task.State == swarm.TaskHealthy.String()
}

// youngest returns the time until all containers without a health check are past swarm.CrashWindow. One that
// has just failed counts too: it may have done so since the stack was seen to be healthy.
func (d *deployer) youngest(ctx context.Context, s *snapshot) (remaining time.Duration) {
	tasks, _ := d.replicas(ctx, string(s.Name)) // the caller's next request reports a failure
	for _, task := range tasks {
		switch {
		case task.Started == nil || !slices.Contains(s.outline.Unchecked, swarm.ServiceID(task.Service).Name()):
		case isRunning(task):
			remaining = max(remaining, swarm.CrashWindow-time.Since(*task.Started))
		case task.State == swarm.TaskFailed.String():
			remaining = max(remaining, swarm.CrashWindow-time.Since(task.Since))
		}
	}
	return min(remaining, swarm.CrashWindow)
}

// crashLoop returns an error if a service keeps exiting and no rollback will come of it: during the first
// deployment, or because of a mounted file while nothing is being deployed.
func (d *deployer) crashLoop(ctx context.Context, s *snapshot, stack status.Stack) error {
	if stack.Head != stack.Accepted || stack.Rollout == nil {
		return nil
	}
	tasks, _ := d.replicas(ctx, string(s.Name))
	for _, service := range stack.Services {
		id, name := service.ID, swarm.ServiceID(service.ID).Name()
		if rolling := stack.Rollout.Over == nil; rolling && (stack.Running != "" || !slices.Contains(s.outline.NoRestart, name)) {
			continue // the rollout decides
		}
		own := slices.DeleteFunc(slices.Clone(tasks), func(t status.Task) bool { return t.Service != id })
		if slices.ContainsFunc(own, isRunning) {
			continue
		}
		crashes := slices.DeleteFunc(own, func(t status.Task) bool {
			return t.State != swarm.TaskFailed.String() || t.Exit == nil || t.Since.Before(s.taken)
		})
		if len(crashes) >= maxCrashes {
			return &cli.ExitError{Code: status.CodeFailed, Err: fmt.Errorf("%s keeps exiting with code %d → gitswarm logs %s", name, *crashes[len(crashes)-1].Exit, id)}
		}
	}
	return nil
}
