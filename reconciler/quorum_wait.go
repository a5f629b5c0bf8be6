package reconciler

import (
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// budgetWait reports which unavailable member the rollout waits for, or returns "". A member that is
// merely starting its new version is the normal course of a rollout, and is not reported.
func (s *changes) budgetWait() string {
	for _, g := range s.quorums {
		for _, st := range g.replicas {
			if !s.awaitsStop(st) {
				continue
			}
			if blocker := s.blocker(g, st); blocker != nil {
				if state, remedy := s.describeBlocker(g, blocker); state != "" {
					return fmt.Sprintf("%s is waiting for %s, %s, because members of quorum group %s stop one at a time; %s",
						st.name(), blocker.name(), state, g.Name, remedy)
				}
			}
		}
	}
	return ""
}

// awaitsStop reports whether the replica serves, and the rollout has yet to replace or remove it.
func (s *comparison) awaitsStop(st *replica) bool {
	return st.any(func(t *task) bool { return t.available() && (!st.wanted() || !s.same(t, st.service.goal())) })
}

func (s *changes) describeBlocker(g *quorumGroup, st *replica) (state, remedy string) {
	last := st.newest(func(t *task) bool { return t.Node != "" })
	if last != nil && s.node(last.Node) != nil {
		switch node := s.node(last.Node); node.State {
		case swarm.NodeUnknown:
			return "", ""
		case swarm.NodeDown:
			remedy = fmt.Sprintf("run `gitswarm node rm --force %s`", node.ID)
			if st.service.want != nil && mountsVolume(st.service.want) {
				remedy = fmt.Sprintf("`gitswarm status %s` lists the ways to recover its volume", s.view.Record.Name)
			}
			return "whose node " + node.Description.Hostname + " is down", "start the node; if it is permanently lost, " + remedy
		}
	}
	id := s.id(st).Service
	if next := st.newest((*task).holding); next != nil && next.unplaced() {
		return "which has no node", "`gitswarm status " + string(id.Stack()) + "` shows why"
	}
	if added := !st.occupied(); added && s.awaitsPromotion(st.service) { // it starts after the promotion
		return "", ""
	}
	if !st.wanted() || s.begins(st) || s.begun(st) && s.tolerated(st) == nil || s.ownerIsReplaced(g, st) {
		return "", ""
	}
	return "which is not healthy", fmt.Sprintf("repair it, run `gitswarm restart %s --wait`, or remove x-gitswarm.quorum to continue without it", id)
}

func (s *judgement) ownerIsReplaced(g *quorumGroup, st *replica) bool {
	return slices.ContainsFunc(g.replicas, func(owner *replica) bool {
		return s.id(owner) == g.Owners[s.id(st)] && s.begun(owner) && s.busy(owner)
	})
}
