package status

import "github.com/gitswarm/gitswarm/swarm"

// lostNodeCause returns the ID of the problem about a node that is down, or "" if the node is up or gone.
func (s Snapshot) lostNodeCause(id swarm.NodeID) string {
	switch node := s.node(id); {
	case node.State != swarm.NodeDown:
		return ""
	case node.Availability == swarm.NodeDrained:
		return problemID(codeNodeOff, s.Hostname(id))
	}
	return problemID(codeNodeDown, s.Hostname(id))
}
