package history

import (
	"context"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/status"
	"github.com/gitswarm/gitswarm/swarm"
)

// Attempts returns the changes that deployed a commit to any of the stacks, or tried to, oldest first. If
// the text is the prefix of several commits, it returns those of each.
func (r Reader) Attempts(ctx context.Context, stacks []swarm.StackRecord, commit string) ([]*changelog.Change, error) {
	var keys []string
	for _, stack := range stacks {
		keys = append(keys, keysOf(stack)...)
	}
	slices.Sort(keys)
	changes, err := r.changes(ctx, slices.Compact(keys), math.MaxUint64, math.MaxInt)
	var attempts []*changelog.Change
	unsuccessful := make(map[swarm.Revision]bool)
	for _, c := range slices.Backward(changes) {
		// Other kinds of changes have the revision that runs. They deploy its files only if it has not succeeded yet.
		bringsFiles := c.Kind == changelog.Commit || c.Kind == changelog.Preview || c.Kind == changelog.Apply
		if status.Matches(c.Revision, commit) && (bringsFiles || unsuccessful[c.Revision]) {
			attempts, unsuccessful[c.Revision] = append(attempts, c), c.State().Outcome != changelog.Succeeded
		}
	}
	return attempts, err
}

// FirstTouch returns when a change first touched any of the stacks, or the zero time if it has not.
func FirstTouch(c *changelog.Change, stacks []swarm.StackRecord) (first time.Time) {
	for _, stack := range stacks {
		if part := PartOf(c, stack); part != nil {
			if at := touched(c, part); !at.IsZero() && (first.IsZero() || at.Before(first)) {
				first = at
			}
		}
	}
	return first
}

// touched returns when a part first touched its stack. Records of earlier releases lack that time, so the start
// of the change stands in for it if the outcome shows that containers were replaced.
func touched(c *changelog.Change, part *changelog.Part) time.Time {
	state := part.State
	replaced := state.Outcome == changelog.RolledBack || state.Outcome == changelog.Succeeded && state.Cause != changelog.Unchanged
	if part.Touched.IsZero() && part.Rollout != 0 && replaced {
		return c.Began
	}
	return part.Touched
}
