package feedback

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/gitsync"
	"github.com/gitswarm/gitswarm/swarm"
)

// removedRetryPeriod limits retries for a removed source, whose credential can no longer be corrected.
const removedRetryPeriod = time.Hour

// drain posts the outstanding statuses of a removed source, and reports whether any remain. The store has no
// place for their progress, so they are lost if the leader changes first.
func (p *statusPass) drain(ctx context.Context, reports map[swarm.SourceID]*report) bool {
	if !p.progress.Enabled {
		return false
	}
	p.removed = cmp.Or(p.removed, time.Now())
	p.config = cmp.Or(p.config, &gitsync.CommitStatus{Forge: p.progress.Forge, Token: p.progress.Secret})
	p.collect(false)
	name := statusName(p.source, p.progress.Suffix)
	for _, other := range siblings(p.view, p.source) { // a source that took over the name has the newer results
		if next := reports[other.ID].progress; next.Enabled && strings.EqualFold(statusName(other, next.Suffix), name) {
			p.progress.Commits = slices.DeleteFunc(slices.Clone(p.progress.Commits), func(r swarm.Revision) bool {
				_, recorded := p.view.CommitResult(other.ID, r.Commit())
				return recorded
			})
		}
	}
	p.postDue(ctx)
	expired := p.retryAt.Sub(p.removed) > removedRetryPeriod
	return len(p.progress.Commits) > 0 && !expired
}
