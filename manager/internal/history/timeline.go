package history

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// maxTimeline bounds the changes that Timeline reads.
const maxTimeline = 5 * control.MaxHistoryPage

// Timeline returns a stack's history from some time before since on, and the names that the stack has had
// in that time. Both are oldest first.
func (r Reader) Timeline(
	ctx context.Context, snap status.Snapshot, stack swarm.StackRecord, since time.Time,
) (entries []control.HistoryEntry, names []usage.StackName, err error) {
	var changes []*changelog.Change
	for before, limit := changelog.ID(math.MaxUint64), pageRows; len(changes) < maxTimeline; limit = control.MaxHistoryPage {
		page, err := r.changes(ctx, keysOf(stack), before, limit)
		if err != nil {
			return nil, nil, err
		}
		if changes = append(changes, page...); len(page) < limit || page[limit-1].Began.Before(since) {
			break
		}
		before = page[limit-1].ID
	}
	rollouts := snap.History(stack)
	for _, c := range slices.Backward(changes) {
		part := PartOf(c, stack)
		entries = append(entries, entryOf(c, *part, stack, rollouts))
		if part.Accepted() {
			names = withName(names, part.Stack, c.Began, part.FirstRollout == 1)
		}
	}
	for _, rollout := range rollouts {
		if !slices.ContainsFunc(entries, func(e control.HistoryEntry) bool { return e.ID == rollout.ID }) {
			outcome := changelog.OfPhase(swarm.Phase(rollout.Phase), "").Outcome
			entries = append(entries, control.HistoryEntry{Rollout: rollout, Outcome: string(outcome)})
		}
	}
	slices.SortStableFunc(entries, func(a, b control.HistoryEntry) int { return a.Began.Compare(b.Began) })
	var last time.Time
	if len(changes) > 0 {
		last = changes[0].Began
	}
	return entries, withName(names, stack.Name, last, false), nil
}

// withName notes the name that a stack had at some time. Before its creation, the name was another stack's.
func withName(names []usage.StackName, name swarm.StackName, at time.Time, created bool) []usage.StackName {
	switch {
	case len(names) == 0 && !created:
		at = time.Time{}
	case len(names) == 0:
	case names[len(names)-1].Name == name:
		return names
	default:
		names[len(names)-1].During.Until = at
	}
	return append(names, usage.StackName{Name: name, During: usage.Window{Since: at}})
}
