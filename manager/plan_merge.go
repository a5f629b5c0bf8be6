package manager

import (
	"context"
	"slices"
	"strings"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/swarm"
)

// merge computes the result of merging the requested ref into the target branch.
func (p *planner) merge(ctx context.Context, credential swarm.Credential) (*control.PlannedMerge, *gitsync.Commit, error) {
	source := p.source
	source.ID += "-merge" // so that the source itself does not hold the commits
	source.Branch = p.request.Ref
	merged, err := p.config.Syncer.Merge(ctx, source, credential, p.request.Against)
	if err != nil {
		return nil, nil, err
	}
	return &control.PlannedMerge{Into: merged.Into, Known: merged.Known, Conflicts: merged.Conflicts, Needs: merged.Changed}, merged.Commit, nil
}

// recordMergeInputs records the paths that a merge plan depends on.
func (p *planner) recordMergeInputs(result *control.PlanResult, candidates []*candidate) {
	if result.Merge == nil {
		return
	}
	result.Merge.Needs = append(result.Merge.Needs, gitsync.Listings(p.source.Path)...)
	for _, c := range candidates {
		result.Merge.Needs = slices.Concat(result.Merge.Needs, c.found.Files, c.reads)
	}
	if result.Rules != "" { // the rules changed, which affects every stack
		result.Merge.Needs = []string{"/"}
	}
}

// conflictsOf returns the merge conflicts in the stack's input files.
func conflictsOf(merge *control.PlannedMerge, found gitsync.Found, reads []string) []swarm.Finding {
	return slices.DeleteFunc(slices.Clone(merge.Conflicts), func(f swarm.Finding) bool {
		below := func(read string) bool { return strings.HasPrefix(read, f.File+"/") }
		return !gitsync.Touches([]string{f.File}, found, reads) && !slices.ContainsFunc(reads, below)
	})
}

// refuseConflicts rejects a stack whose input files have merge conflicts.
func (c *candidate) refuseConflicts(merge *control.PlannedMerge) {
	if merge == nil {
		return
	}
	if own := conflictsOf(merge, c.found, c.reads); len(own) > 0 { // report the first; the plan lists them all
		c.refuse(swarm.ProblemLoad, own[0].File+": "+own[0].Text)
	}
}
