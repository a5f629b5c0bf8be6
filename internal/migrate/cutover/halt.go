package cutover

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// halt deploys the stack to gitswarm with no replicas or ports, and waits until its last container
// has exited.
func (m *migration) halt(ctx context.Context, flags ...string) error {
	_, err := m.stopAll(ctx, slices.Concat(flags, []string{untilHealthy})...)
	return err
}

// haltFast is like halt but minimizes downtime. It does not wait for the rollout to finish, which
// can take seconds on busy nodes while containers are removed and every node is notified.
//
// This shortcut is safe only if a task was seen stopping, which proves that the rollout has begun
// and that nothing will be restarted. Otherwise haltFast waits like halt.
func (m reverseMigration) haltFast(ctx context.Context) error {
	sawStopping, err := m.stopAll(ctx)
	if err != nil || sawStopping {
		return err
	}
	return m.halt(ctx)
}

// stopAll applies the stack with no replicas and blocks until it has no live tasks. It reports
// whether it saw a task being stopped.
func (m *migration) stopAll(ctx context.Context, flags ...string) (sawStopping bool, err error) {
	flags = slices.Concat(flags, []string{fromDocker}) // `gitswarm status` uses this flag to show where the stack is running
	if err := m.applyWithout(ctx, func(swarm.Service) bool { return true }, flags...); err != nil {
		return false, err
	}
	m.accepted = true
	ctx, cancel := context.WithTimeout(ctx, m.timeout)
	defer cancel()
	for {
		running, err := m.tasks(ctx)
		if err != nil || len(running) == 0 {
			return sawStopping, err
		}
		sawStopping = sawStopping || slices.ContainsFunc(running, isStopping)
		if err := sleep.For(ctx, pollInterval); err != nil {
			return sawStopping, fmt.Errorf("wait for %s to stop: %w", namesOf(running), err)
		}
	}
}

// isStopping reports whether the desired state of t requires it to stop.
func isStopping(t status.Task) bool {
	return t.Desired != swarm.DesiredPrepare.String() && t.Desired != swarm.DesiredRun.String()
}
