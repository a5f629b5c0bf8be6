package api

import (
	"context"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// withSizes asks the nodes that have volumes or standby copies for their sizes.
func (s *Server) withSizes(ctx context.Context, snap lookup) lookup {
	holders := make(map[swarm.NodeID]bool)
	for _, volume := range snap.Volumes {
		holders[volume.Node], holders[volume.Standby.Node] = true, true
	}
	snap.Disks = s.streams().DiskUsage(ctx, slices.DeleteFunc(slices.Clone(snap.Nodes), func(node swarm.Node) bool {
		report := node.Description.Volumes
		return !holders[node.ID] && (report == nil || len(report.Copies) == 0)
	}))
	return snap
}

// withFreeSpace asks all nodes for their free space if a volume fills a disk, so that the advice can name a node with room.
func (s *Server) withFreeSpace(ctx context.Context, snap lookup) lookup {
	if slices.ContainsFunc(snap.Nodes, func(node swarm.Node) bool { return node.Description.Health.Largest.Kind == swarm.DataVolume }) {
		snap.Disks = s.streams().DiskUsage(ctx, snap.Nodes)
	}
	return snap
}
