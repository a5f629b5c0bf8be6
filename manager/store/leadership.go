package store

import (
	"context"

	"github.com/hashicorp/raft"
)

// WhileLeader returns a context that is canceled, with the cause ErrNotLeader, as soon as this
// manager is not the leader. Use it for a request that waits on a leader-only control loop. Without
// it, such a request would hang after a failover, and take effect if this manager is elected again
// later.
func (s *Store) WhileLeader(parent context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(parent)
	go func() {
		defer cancel(ErrNotLeader)
		for s.pause(ctx, leaderAsk) == nil {
			if s.raft.State() != raft.Leader {
				return
			}
		}
	}()
	return ctx, func() { cancel(context.Canceled) }
}

// LeaderTerm returns the Raft term that this manager leads, or 0 if it is not the leader.
func (s *Store) LeaderTerm() uint64 {
	term := s.raft.CurrentTerm()
	if s.raft.State() != raft.Leader || s.raft.CurrentTerm() != term {
		return 0
	}
	return term
}

// ConfirmTerm returns the Raft term once a quorum has confirmed that this manager leads it, and View
// shows every command that was accepted before the call.
func (s *Store) ConfirmTerm(ctx context.Context) (uint64, error) {
	term := s.LeaderTerm()
	index, err := s.ReadIndex(ctx)
	if err == nil {
		err = s.ended(s.machine.wait(ctx, index, s.closed))
	}
	if err == nil && s.LeaderTerm() != term {
		err = ErrNotLeader
	}
	return term, err
}

// Flush returns once every pending proposal has been applied, or this manager is no longer the leader.
func (s *Store) Flush() {
	_ = s.await(context.Background(), func() error { return s.raft.Barrier(0).Error() }) // either outcome will do
}
