package reconciler

import (
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/spread"
	"github.com/gitswarm/gitswarm/swarm"
)

// Stateless replicas that had to share a node or zone separate without a request, once a node can
// take one. This is a rebalance (rebalance.go) that improves the spread and ignores the load.

// roomRetry is how often a move is considered again that only lacks capacity.
const roomRetry = time.Minute

// minMovingGroup is the smallest quorum group that keeps its majority while a member moves.
const minMovingGroup = 3

// MaySeparate reports whether a node that begins to take tasks can cause a move in the stack. It is
// cheap, and errs towards true.
func MaySeparate(view View) bool {
	if !keepsSpread(view) || view.Healthy == nil {
		return false
	}
	type serviceOnNode struct {
		service swarm.ServiceID
		node    swarm.NodeID
	}
	seen, sharing := make(map[serviceOnNode]bool), make(map[string]bool)
	for i := range view.Tasks {
		if t := &view.Tasks[i]; t.Status.State.Live() && t.Desired <= swarm.DesiredRun {
			at := serviceOnNode{t.Service, t.Node}
			sharing[t.Service.Name()], seen[at] = sharing[t.Service.Name()] || seen[at], true
		}
	}
	for i := range view.Healthy.Services {
		service := &view.Healthy.Services[i]
		if (sharing[service.Name] || len(service.Spread) > 0 || service.Quorum != "") && spread.Stateless(service) {
			return true
		}
	}
	return false
}

func keepsSpread(view View) bool {
	record := view.Record
	return record.KeepsSpread && record.Preview == nil && record.Rollout.Phase.Ended() && !view.Recovery.Active
}

// separates reports whether a service's replicas move without a request. They do only if that interrupts
// nothing: the new task starts first, or the other members of a quorum group keep its majority.
func (s *comparison) separates(sv *service) bool {
	if !keepsSpread(s.view) || len(sv.replicas) == 0 || sv.want.NeverRebalance {
		return false
	}
	if accepted, _ := s.view.Accepted.Service(sv.name); accepted.NeverRebalance {
		return false
	}
	members := 0
	for _, other := range s.services {
		if other.want == nil {
			continue
		}
		if other.want.Task.Beside() == sv.name { // it would be restarted
			return false
		}
		if sv.want.Quorum != "" && other.want.Quorum == sv.want.Quorum {
			members += len(other.replicas)
		}
	}
	return members >= minMovingGroup || len(sv.replicas) > 1 && s.movesFirst(sv.replicas[0], sv.goal())
}

// settled reports whether a node has taken tasks for long enough to get replicas without a request.
func (s *judgement) settled(node swarm.NodeID) bool {
	until := s.view.Settling[node]
	s.ask(until)
	return !s.now.Before(until)
}

// failedMoves counts the moves of a replica that failed, as far as its history goes.
func failedMoves(st *replica, keeper *task) int {
	return len(slices.DeleteFunc(slices.Clone(st.tasks), func(t *task) bool { return t.Replaces != keeper.ID || t.Status.State.Live() }))
}
