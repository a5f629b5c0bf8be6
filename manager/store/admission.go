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

// DryRun applies a command to a copy of the state. It returns the current state and the records of the
// stacks that the command touches as they would be, or the error that proposing it now would return.
func (s *Store) DryRun(c Command) (now *View, records []swarm.StackRecord, err error) {
	db := s.machine.db.Load().Snapshot()
	now = newView(db)
	txn := db.Txn(true)
	put(txn, tableTasks, *newTasks()) // only the state machine may copy the tasks of a state
	txn.Commit()
	touched, err := apply(db, now.Index()+1, c)
	after := newView(db)
	for _, name := range slices.Sorted(maps.Keys(touched.stacks)) {
		if record, exists := after.Stack(name); exists {
			records = append(records, record)
		}
	}
	return now, records, err
}
