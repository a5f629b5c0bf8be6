package dispatcher

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// usageTimeout is how long one node may delay a chart. A node that has just died still counts as ready.
const usageTimeout = 2 * time.Second

// UsageHistories returns the usage history of each node, in order. It is empty for a node that is
// down, does not respond in time or runs an older build.
func (s *streams) UsageHistories(ctx context.Context, nodes []swarm.Node, query usage.Query) []usage.History {
	ctx, cancel := context.WithTimeout(ctx, queryTimeout)
	defer cancel()
	histories := make([]usage.History, len(nodes))
	read := func(node swarm.NodeID) (*usage.History, error) {
		ctx, cancel := context.WithTimeout(ctx, usageTimeout)
		defer cancel()
		return callNode(ctx, s, node, wire.HistoryRPC, &query)
	}
	for _, r := range queryNodes(nodes, isReady, read) {
		if r.err == nil {
			histories[r.index] = *r.value
		}
	}
	return histories
}
