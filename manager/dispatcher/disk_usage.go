package dispatcher

import (
	"context"
	"time"

	"github.com/gitswarm/gitswarm/internal/wire"
	"github.com/gitswarm/gitswarm/swarm"
)

// diskUsageTimeout is short, because nodes respond from a cache, and one that has just died must not hold up a list.
const diskUsageTimeout = 1500 * time.Millisecond

// DiskUsage returns the sizes of the data on those of the nodes that respond.
func (s *streams) DiskUsage(ctx context.Context, nodes []swarm.Node) map[swarm.NodeID]swarm.DiskUsage {
	ctx, cancel := context.WithTimeout(ctx, diskUsageTimeout)
	defer cancel()
	measures := func(node swarm.Node) bool { return isReady(node) && node.Description.Level >= swarm.ChangeLevel }
	read := func(node swarm.NodeID) (*swarm.DiskUsage, error) { return callNode(ctx, s, node, wire.DiskRPC, true) }
	disks := make(map[swarm.NodeID]swarm.DiskUsage)
	for _, r := range queryNodes(nodes, measures, read) {
		if r.err == nil {
			disks[r.node] = *r.value
		}
	}
	return disks
}
