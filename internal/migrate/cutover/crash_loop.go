package cutover

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/sleep"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxStartAttempts is how many times a replica may be started before the migration fails. The limit
// is low because the stack is down in the meantime. Few attempts are needed, because gitswarm
// starts a service only after its dependencies.
const maxStartAttempts = 3

// failOnCrashLoop calls fn, and cancels it if a replica enters a crash loop. Only replicas that
// were waiting for their data are watched.
func (m *migration) failOnCrashLoop(ctx context.Context, fn func(context.Context) error) error {
	ctx, stop := context.WithCancelCause(ctx)
	var wg sync.WaitGroup
	wg.Go(func() { stop(m.detectCrashLoop(ctx)) })
	err := fn(ctx)
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	stop(nil)
	wg.Wait()
	return err
}

// detectCrashLoop polls the stack's tasks until ctx is done or a replica is crash-looping. It
// always returns an error.
func (m *migration) detectCrashLoop(ctx context.Context) error {
	var containers attempts
	for {
		if tasks, err := m.tasks(ctx); err == nil { // errors may be transient
			if containers == nil {
				containers = newAttempts(tasks)
			}
			if err := containers.add(tasks); err != nil {
				return err
			}
		}
		if err := sleep.For(ctx, time.Second); err != nil {
			return err
		}
	}
}

// attempts holds the IDs of the tasks seen for each replica, keyed by service and replica number.
type attempts map[string]map[string]bool

func replicaOf(t status.Task) string { return fmt.Sprintf("%s.%d", t.Service, t.Slot) }

// newAttempts starts tracking the replicas whose containers are waiting for their data.
func newAttempts(tasks []status.Task) attempts {
	a := attempts{}
	for _, task := range tasks {
		if task.State == swarm.TaskPrepared.String() {
			a[replicaOf(task)] = map[string]bool{}
		}
	}
	return a
}

func (a attempts) add(tasks []status.Task) error {
	for _, task := range tasks {
		ids := a[replicaOf(task)]
		if ids == nil {
			continue
		}
		if ids[task.ID] = true; len(ids) > maxStartAttempts {
			return fmt.Errorf("%s has exited %d times; run `gitswarm logs %s` to see its output", replicaOf(task), maxStartAttempts, task.Service)
		}
	}
	return nil
}
