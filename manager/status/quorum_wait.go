package status

import (
	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/swarm"
)

// awaitedMembers names, for each quorum group, the member that keeps the others from being stopped.
func (s Snapshot) awaitedMembers(r swarm.StackRecord) (parts []string) {
	accepted, _ := s.ContentOf(r.Accepted)
	healthy, _ := s.ContentOf(r.Healthy)
	tasks := s.Tasks[r.Name]
	up := func(id swarm.NodeID) bool { return s.node(id).State == swarm.NodeReady }
	for _, group := range (quorum.Stack{Record: r, Accepted: accepted, Healthy: healthy, Tasks: tasks}).Groups() {
		for _, member := range group.Members {
			if blocker, blocked := group.Blocker(member, tasks, up); blocked {
				parts = append(parts, "quorum group "+group.Name+" is waiting for "+swarm.SlotName(blocker.Service.Name(), blocker.Slot))
				break
			}
		}
	}
	return parts
}
