package manager

import (
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/swarm"
)

// plannedContents returns what a proposal makes of the stacks that it changes; see reconciler.View.Planned.
func plannedContents(change *proposal) map[swarm.StackName]*swarm.Stack {
	planned := make(map[swarm.StackName]*swarm.Stack)
	for _, record := range change.removed {
		planned[record.Name] = nil
	}
	for _, c := range change.candidates {
		if c.stack == nil {
			continue
		}
		if planned[c.found.Name] = c.stack; c.former != "" {
			planned[c.former] = nil
		}
	}
	return planned
}

// planJoint adds to the plan of each giver that it would wait for the other stacks of the commit.
func (p *planner) planJoint(ctx context.Context, change *proposal, plans []control.StackPlan) {
	if !p.store.Speaks(swarm.ChangeLevel) {
		return
	}
	var parts []swarm.StackName
	for _, c := range change.candidates {
		passive := c.problem != nil && c.problem.InUse
		changes := c.problem != nil || c.head.Content != c.record.Accepted.Content
		if c.touch != touchNo && changes && !passive {
			parts = append(parts, c.found.Name)
		}
	}
	for i := range plans {
		plan := &plans[i]
		next, planned := p.planned[plan.Name]
		record, _ := p.view.Stack(plan.Name)
		before, _ := p.content(ctx, revisions.Base(record).Content) // the stack's own plan reports the error
		if !planned || !isGiver(record, before, next) {
			continue
		}
		others := slices.DeleteFunc(slices.Clone(parts), func(name swarm.StackName) bool { return name == plan.Name })
		if len(others) == 1 {
			plan.Waits = append(plan.Waits, fmt.Sprintf("waits until stack %s is ready to deploy", others[0]))
		} else if len(others) > 1 {
			plan.Waits = append(plan.Waits, fmt.Sprintf("waits until the commit's %d other stacks are ready to deploy", len(others)))
		}
	}
}
