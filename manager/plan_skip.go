package manager

import (
	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// skippable returns the stacks that a plan need not render, because the planned files leave them as they were
// accepted. A branch usually changes few stacks. A plan that changes none renders all, to show their warnings.
func (p *planner) skippable(tree *gitsync.Tree, found []gitsync.Found, result *control.PlanResult) map[swarm.StackName]bool {
	affectsAll := result.Rules != "" || len(result.Networks) > 0 || len(p.request.Profiles) > 0 || p.request.Environment != ""
	if affectsAll || !p.dryRun || p.request.Ref+p.request.Dir == "" {
		return nil
	}
	skip, changesAny := make(map[swarm.StackName]bool), false
	for _, f := range found {
		record, _ := p.view.Stack(f.Name)
		settled := record.Accepted.Content != "" && record.Applied == nil && failedPeer(record) == ""
		switch {
		case !untouched(tree, f, record):
			changesAny = true
		case result.Merge != nil:
			skip[f.Name] = settled && len(conflictsOf(result.Merge, f, record.Inputs.Paths)) == 0
		default:
			deployed := record.Healthy.Content == record.Accepted.Content && record.Rollout.Phase == swarm.PhaseHealthy
			skip[f.Name] = settled && deployed && f.Name != p.request.Stack && len(f.Findings) == 0
		}
	}
	if result.Merge == nil && !changesAny {
		return nil
	}
	return skip
}
