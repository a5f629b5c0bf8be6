package store

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// Undisturbed reports whether a task has not ended, and nothing has asked it to stop or reload.
func Undisturbed(task swarm.Task) bool {
	return task.Status.State.Live() && task.Desired <= swarm.DesiredRun && !task.Reloads()
}

// decideIfUndisturbed writes a decision, unless a task in Decide.Undisturbed no longer is. A decision
// does not change its record's version, so this is what orders two decisions that stop different
// members of a quorum group.
func (ch *change) decideIfUndisturbed(d Decide) error {
	for _, id := range d.Undisturbed {
		if task, ok := ch.tasks.get(id); !ok || !Undisturbed(task) {
			return fmt.Errorf("apply decision for stack %q: task %s has been stopped or reloaded since: %w", d.Decision.Stack, id, ErrStale)
		}
	}
	return ch.decide(d)
}
