package store

import (
	"context"

	"github.com/hashicorp/raft"
)

// WhileLeader returns a context that is also canceled, with the cause ErrNotLeader, once this
// manager is not the leader. A request needs it to wait for a loop that runs only on the leader:
// otherwise it would hang after a failover, and take effect whenever this manager leads again.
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
