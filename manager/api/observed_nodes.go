package api

import (
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// observedNodes returns the nodes, with the state unknown for those that are ready only according
// to an earlier leader. Their replicas then do not count as healthy.
func (s *reader) observedNodes(view View) []swarm.Node {
	if s.Unheard == nil {
		return view.Nodes()
	}
	nodes, unheard := slices.Clone(view.Nodes()), s.Unheard()
	for i, node := range nodes {
		if unheard[node.ID] && node.State == swarm.NodeReady {
			nodes[i].State = swarm.NodeUnknown
		}
	}
	return nodes
}
