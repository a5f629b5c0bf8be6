package dispatcher

import (
	"context"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// UsageHistories returns the usage history of each node, in order. It is empty for a node that is
// down, does not respond in time or runs an older build.
func (s *streams) UsageHistories(ctx context.Context, nodes []swarm.Node, query usage.Query) []usage.History {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	histories := make([]usage.History, len(nodes))
	var group errgroup.Group
	group.SetLimit(maxConcurrentQueries)
	for i, node := range nodes {
		if node.State != swarm.NodeReady {
			continue
		}
		group.Go(func() error {
			if m, err := s.call(ctx, node.ID, wire.Open{History: &query}); err == nil && m.History != nil {
				histories[i] = *m.History
			}
			return nil
		})
	}
	_ = group.Wait()
	return histories
}
