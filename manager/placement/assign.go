package placement

import (
	"slices"

	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// Assign adds the resources that a reconciler decision needs. It allocates the stack's networks and
// endpoints, and gives each new or unscheduled task a node and addresses.
func (p *Placer) Assign(view *store.View, stackView reconciler.View, decide *store.Decide) {
	if !hasStarted(stackView, decide.Decision) {
		if stackView.Record.Preview != nil {
			p.setLacking(stackView.Record.Name, p.routeEarly(view, stackView, decide))
		}
		return
	}
	effective, waiting, phase := stackView, rolloutWaiting(stackView, decide.Decision), stackView.Record.Rollout.Phase
	if waiting {
		effective = lastHealthyView(stackView)
	}
	stacks := stacksOf(stackView)
	if len(stackView.Obstacles) > 0 {
		stacks = stacksOf(effective)
	}
	if waiting || phase == swarm.PhaseRollingBack || phase == swarm.PhaseRolledBack {
		slices.Reverse(stacks) // the healthy revision's networks take precedence, so they revert together with their endpoints
	}
	// Allocation errors are ignored here, because the pre-flight checks report them. Once the
	// rollout has started, the rest of the stack must proceed without the missing resource. The
	// stack also proceeds if a change to the cluster settings gives it a route for a domain that
	// another stack owns.
	_ = p.allocateNetworks(view, stackView.Record.Name, stacks, decide)
	lacks := p.newHandovers(view, stackView).assignEndpoints(reconciler.Target(effective), stacks, decide)
	p.setLacking(stackView.Record.Name, lacks)
	p.updateStopSettings(view, stackView, decide)
	p.dropUnused(view, stackView, stacks, decide)
	p.placeTasks(view, stackView, decide)
	p.convertAnonymousVolumes(stackView, decide)
}

// rolloutWaiting reports whether the rollout of the newest revision has yet to change anything.
// Until it does, that revision's ports and addresses must not be applied.
func rolloutWaiting(stackView reconciler.View, decision swarm.Decision) bool {
	rollout := stackView.Record.Rollout
	if decision.Rollout != nil {
		rollout = *decision.Rollout
	}
	heldBack := stackView.Record.Frozen() && rollout.To.Content != stackView.Record.Accepted.Content
	return heldBack || (rollout.Phase == swarm.PhaseWaiting || rollout.Withdrawn) && rollout.Touched.IsZero()
}

// lastHealthyView returns the view of the stack as it was before its newest revision.
func lastHealthyView(stackView reconciler.View) reconciler.View {
	healthy := stackView.Record.Healthy
	stackView.Record.Accepted, stackView.Accepted = healthy, stackView.Healthy
	stackView.Record.Rollout = swarm.Rollout{ID: stackView.Record.Rollout.ID, From: healthy, To: healthy, Phase: swarm.PhaseHealthy}
	return stackView
}

// hasStarted reports whether the stack has any tasks that need addresses. Nothing is allocated
// while its first rollout is waiting, except the routes of a preview.
func hasStarted(stackView reconciler.View, decision swarm.Decision) bool {
	return len(decision.Create) > 0 || len(decision.Desire) > 0 || len(stackView.Tasks) > 0 || stackView.Record.Rollout.Handover.Ready
}

// stacksOf returns the rendered stacks that tasks can belong to: the accepted one, then the last
// healthy one.
func stacksOf(stackView reconciler.View) []*swarm.Stack {
	var stacks []*swarm.Stack
	for _, stack := range []*swarm.Stack{stackView.Accepted, stackView.Healthy} {
		if stack != nil {
			stacks = append(stacks, stack)
		}
	}
	return stacks
}
