package store

import (
	"fmt"

	"github.com/gitswarm/gitswarm/swarm"
)

// SetPresence sets the function that reports whether a node has contacted this leader since its election.
func (s *Store) SetPresence(heard func(swarm.NodeID) bool) { s.presence.Store(&heard) }

// checkPresence refuses a decision that relies on a task whose node was only known to be ready by an earlier
// leader. Often that node was the leader, and its loss caused the election. The decision may be nil.
func (s *Store) checkPresence(d *Decide) error {
	heard := s.presence.Load()
	if heard == nil || d == nil || len(d.Undisturbed) == 0 {
		return nil
	}
	view := s.View()
	for _, id := range d.Undisturbed {
		task, _ := view.Task(id)
		if node, _ := view.Node(task.Node); node.State == swarm.NodeReady && !(*heard)(node.ID) {
			return fmt.Errorf("the node of task %s has not contacted this leader yet: %w", id, ErrStale)
		}
	}
	return nil
}
