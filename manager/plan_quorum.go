package manager

import (
	"slices"

	"github.com/gitswarm/gitswarm/internal/quorum"
	"github.com/gitswarm/gitswarm/reconciler"
	"github.com/gitswarm/gitswarm/swarm"
)

// quorumHints warns of services that look like a quorum group, if the plan replaces or first deploys them.
func (c *candidate) quorumHints(view reconciler.View, plan swarm.Plan) []swarm.Finding {
	affected := func(service *swarm.Service) (replicas int) {
		deployed := slices.ContainsFunc(view.Tasks, func(t swarm.Task) bool { return t.Service.Name() == service.Name })
		for _, step := range plan.Steps {
			if step.Service == service.Name && (step.Verb == swarm.Replace || step.Verb == swarm.Start && !deployed) {
				replicas++
			}
		}
		return replicas
	}
	hints := quorum.Hints(view.Accepted, affected, c.place)
	c.loaded.HideFindings(hints)
	return hints
}
