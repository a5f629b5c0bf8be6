package nodeagent

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/migrate/migrationlock"
	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/nodeagent/converge"
	"github.com/gitswarm/gitswarm/swarm"
)

// startPollInterval is how often a container that is ready to start checks whether its volumes have
// been copied from Docker. The interval is short because the service is down during the wait.
const startPollInterval = 10 * time.Millisecond

// awaitVolumes blocks while a migration is still copying the task's volumes from Docker.
func (w *worker) awaitVolumes(ctx context.Context) error {
	w.mu.Lock()
	stack := w.task.Service.Stack()
	named := w.spec != nil && slices.ContainsFunc(w.spec.Mounts, func(m swarm.Mount) bool { return m.Kind == swarm.MountVolume && m.Source != "" })
	mustWait := named && w.agent.config.DataDir != "" && !w.task.Run
	w.mu.Unlock()
	for reported := false; mustWait; reported = true {
		copying, err := migrationlock.Locked(w.agent.config.DataDir, stack)
		if err != nil {
			return err
		}
		if !copying {
			return nil
		}
		if !reported {
			w.reportWaiting(fmt.Sprintf("is waiting for `gitswarm import move %s` to copy its data from Docker", stack))
		}
		if err := sleep.For(ctx, startPollInterval); err != nil {
			return err
		}
	}
	return nil
}

func (w *worker) reportWaiting(text string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.seen.Awaits = text
	status := converge.Status(w.want, w.seen)
	w.seen.Last = status
	w.agent.outbox.report(w.id, status)
}
