package manager

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/manager/internal/revisions"
	"github.com/gitswarm/gitswarm/manager/placement"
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

// failedPeer returns the stack whose failure alone keeps a stack's newest commit from being deployed, or "".
func failedPeer(record swarm.StackRecord) swarm.StackName {
	if record.Problem == nil && record.Rollout.Withdrawn && !changelog.HeadRolledBackManually(record) {
		return record.Rollout.Handover.Peer
	}
	if record.Held() && record.Problem.Hold.Failed {
		return record.Problem.Hold.After
	}
	return placement.WithdrawnFor(record)
}

// planResumptions plans the withdrawn commit of each untouched stack whose failed peer a proposal changes
// or removes, because that commit then resumes automatically.
func planResumptions(change *proposal) {
	waiting := make(map[swarm.StackName][]*candidate)
	for _, c := range change.candidates {
		if peer := failedPeer(c.record); peer != "" && c.touch == touchNo && !c.record.Frozen() {
			waiting[peer] = append(waiting[peer], c)
		}
	}
	var resume func(peer swarm.StackName, needsApproval bool)
	resume = func(peer swarm.StackName, needsApproval bool) {
		resumed := waiting[peer]
		delete(waiting, peer)
		for _, c := range resumed {
			if c.record.Problem == nil {
				c.stack, c.head = c.accepted, c.record.Accepted
			} else if !needsApproval && !c.record.Held() {
				c.problem = nil
			}
			resume(c.found.Name, needsApproval)
		}
	}
	for _, record := range change.removed {
		resume(record.Name, change.asked[record.Name] != nil)
	}
	for _, c := range change.candidates {
		if c.touch != touchNo && c.proceeds() {
			resume(cmp.Or(c.former, c.found.Name), c.asks())
		}
	}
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
	taken := change.takenItems()
	for i := range plans {
		plan := &plans[i]
		next, planned := p.planned[plan.Name]
		if !planned {
			continue
		}
		record, _ := p.view.Stack(plan.Name)
		before, _ := p.content(ctx, revisions.Base(record).Content) // the stack's own plan reports the error
		if !isGiver(record, before, next, taken) {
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
