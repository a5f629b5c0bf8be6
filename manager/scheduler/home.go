package scheduler

import "github.com/gitswarm/gitswarm/swarm"

// home tries to place a task on its preferred node, and returns that node if the task fits. The
// task may fit only after the node has reported its state and the task's predecessors have stopped.
// In that case home returns a reason to wait. If both results are zero, the task is scheduled
// normally.
func (s *search) home(w *Wanted) (*nodeUsage, string) {
	r := s.cluster.usage[w.Home]
	if r == nil || !r.known {
		return nil, ""
	}
	replicas := s.holding(r)
	rejected := s.demand.refuses(r, replicas)
	if rejected.text == "" {
		s.begun, s.areas, s.area, s.why = false, nil, nil, "" // the cached search does not account for this task
		return r, ""
	}

	projected := r.clone() // the node once it has reported and the earlier tasks are gone
	if projected.node.State == swarm.NodeUnknown {
		projected.node.State = swarm.NodeReady
	}
	for _, id := range w.Earlier {
		if task := s.cluster.tasks[id]; task != nil && task.node == r && !task.released {
			projected.leave(task)
			replicas--
		}
	}
	if s.demand.refuses(projected, replicas).text != "" {
		return nil, ""
	}
	return nil, tally{rejected, 1}.String() + ", which has its bind mounts or anonymous volumes"
}
