package state

import (
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// IsLost reports whether a node is down or has left the cluster: what runs there
// by the last word of it serves nobody.
func IsLost(view *store.View, id swarm.NodeID) bool {
	node, known := view.Node(id)
	return !known || node.State == swarm.NodeDown
}

// Hostname is what people call a node.
func Hostname(view *store.View, id swarm.NodeID) string {
	if node, known := view.Node(id); known && node.Description.Hostname != "" {
		return node.Description.Hostname
	}
	return string(id)
}
