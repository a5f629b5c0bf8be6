package store

import (
	"context"
	"maps"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// SetAdmission sets the function that judges and proposes the commands that are passed to Admit.
func (s *Store) SetAdmission(admit func(context.Context, Command) error) { s.admission.Store(&admit) }

// Admit submits a change of the desired state, which is an AcceptStacks or Operate command, to the
// manager's admission. A store without a manager proposes it as it is.
func (s *Store) Admit(ctx context.Context, c Command) error {
	if admit := s.admission.Load(); admit != nil {
		return (*admit)(ctx, c)
	}
	_, err := s.Propose(ctx, c)
	return err
}

// DryRun applies a command to a copy of the state. It returns the state before and after, and the
// stacks that the command touched, or the error that proposing it now would return.
func (s *Store) DryRun(c Command) (before, after *View, stacks []swarm.StackName, err error) {
	db := s.machine.db.Load().Snapshot()
	before = newView(db)
	touched, err := apply(db, before.Index()+1, c)
	return before, newView(db), slices.Sorted(maps.Keys(touched.stacks)), err
}
