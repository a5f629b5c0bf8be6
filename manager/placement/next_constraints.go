package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// constraintsForData returns the constraints that a move or restore of a service's data to one of the
// candidates has to meet.
//
// A rollout that changes the constraints waits until the data is on a node that meets them. If the running
// revision allows none of the candidates, those of the waiting one therefore take the place of its own.
// Otherwise neither the rollout nor the data could go first.
func constraintsForData(stackView reconciler.View, service swarm.Service, candidates ...swarm.Node) []string {
	running, runs := stackView.Healthy.Service(service.Name)
	next, stays := stackView.Accepted.Service(service.Name)
	allowed := func(n swarm.Node) bool { return n.State != swarm.NodeDown && running.Fits(&n) }
	if stackView.Record.Rollout.Phase != swarm.PhaseWaiting || !runs || !stays || slices.ContainsFunc(candidates, allowed) {
		return slices.Clone(service.Constraints)
	}
	added := slices.DeleteFunc(slices.Clone(service.Constraints), func(c string) bool { return slices.Contains(running.Constraints, c) })
	return append(added, next.Constraints...)
}

// restoreConstraints is constraintsForData for a restore, whose node may not be chosen yet.
func restoreConstraints(stackView reconciler.View, service swarm.Service, to swarm.NodeID) []string {
	if to == "" {
		return constraintsForData(stackView, service, stackView.Nodes...)
	}
	return constraintsForData(stackView, service, nodeIn(stackView.Nodes, to))
}
