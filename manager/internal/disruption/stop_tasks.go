package disruption

import (
	"context"
	"errors"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// StopTasks asks tasks to stop whatever the budget, because their data is gone. It does not wait for them.
func StopTasks(ctx context.Context, s *store.Store, tasks []swarm.Task, reason string) error {
	for _, task := range tasks {
		stop := []swarm.Desire{{Task: task.ID, Desired: swarm.DesiredStop, Excused: reason}}
		for done := task.Desired >= swarm.DesiredStop; !done; {
			record, exists := s.View().Stack(task.Service.Stack())
			if !exists {
				break
			}
			decision := swarm.Decision{Stack: record.Name, Version: record.Version, Desire: stop}
			_, err := s.Propose(ctx, store.Command{Decide: &store.Decide{Decision: decision}})
			if done = !errors.Is(err, store.ErrStale); done && err != nil {
				return err
			}
		}
	}
	return nil
}
