package reconciler

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// Successor returns the task with which a replica moves to a node, as it would in a rebalance. Once that task
// is stored, the reconciler carries out the move.
func Successor(view View, now time.Time, id swarm.Replica, to swarm.NodeID) (swarm.Task, error) {
	s := newStep(view, now)
	if phase := s.rollout.Phase; phase != swarm.PhaseHealthy && phase != swarm.PhaseRolledBack {
		return swarm.Task{}, fmt.Errorf("the last rollout of its stack has not completed; see `gitswarm status %s`", view.Record.Name)
	}
	for _, sv := range s.services {
		at := slices.IndexFunc(sv.replicas, func(st *replica) bool { return st.slot == id.Slot })
		if sv.name != id.Service.Name() || sv.want == nil || sv.ends || at < 0 {
			continue
		}
		st := sv.replicas[at]
		switch keeper := s.keeper(st, sv.goal()); {
		case keeper == nil || !keeper.healthy() || st.any(func(t *task) bool { return t.live() && t != keeper }):
			return swarm.Task{}, fmt.Errorf("it is not healthy, or is being replaced; see `gitswarm ps %s`", id.Service)
		case keeper.Node == to:
			return swarm.Task{}, errors.New("it is already on that node")
		}
		s.create(st, sv.goal(), time.Time{})
		created := s.decision.Create[0]
		created.Node = to
		return created, nil
	}
	return swarm.Task{}, errors.New("there is no such replica; see `gitswarm ps`")
}
