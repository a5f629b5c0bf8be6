package scheduler

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/internal/ownership"
	"github.com/gitswarm/gitswarm/swarm"
)

// lost explains that one of the task's volumes exists only on nodes that are down, removed or
// drained. Otherwise it returns "". Package status lists the ways to recover a lost volume.
func (s *search) lost() string {
	for _, volume := range s.wanted.Volumes {
		node, reached := "", false
		for _, same := range s.wanted.Volumes {
			if same.ID != volume.ID {
				continue
			}
			r := s.cluster.usage[same.Node]
			switch {
			case r == nil || !r.known:
				node = "a node that has left the cluster"
			case r.node.State == swarm.NodeDown:
				node = nodeName(r.node) + ", which is down"
			default:
				reached = true
			}
		}
		if !reached {
			return "volume " + s.wanted.volumeName(volume.ID) + " is on " + node
		}
	}
	return s.drained()
}

// drained explains that one of the task's volumes exists only on drained nodes, or returns "".
func (s *search) drained() string {
	for _, volume := range s.wanted.Volumes {
		available := slices.ContainsFunc(s.wanted.Volumes, func(other swarm.KeptVolume) bool {
			return other.ID == volume.ID && !s.isDrained(other.Node)
		})
		if !available && ownership.HoldOn(volume, nil).Operation != ownership.Move {
			name := nodeName(s.cluster.usage[volume.Node].node)
			return "volume " + s.wanted.volumeName(volume.ID) + " is on " + name + ", which is drained. Run `gitswarm node activate " + name + "`, or move the volume"
		}
	}
	return ""
}

func (s *search) isDrained(node swarm.NodeID) bool {
	r := s.cluster.usage[node]
	return r != nil && r.known && r.node.Availability == swarm.NodeDrained
}

func (w *Wanted) volumeName(id swarm.VolumeID) string {
	return string(ownership.Names(w.VolumeNames).Of(id))
}

func nodeName(node swarm.Node) string {
	if node.Description.Hostname != "" {
		return node.Description.Hostname
	}
	return string(node.ID)
}
