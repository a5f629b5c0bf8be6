package status

import (
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// refusedCommit returns the outcome to report if the awaited commit was rejected as a whole, for
// example because gitswarm.yaml is invalid. Such a rejection is recorded on the source, not on any
// stack.
func (w wait) refusedCommit() (Outcome, bool) {
	goal := w.goal
	if goal.Revision == "" && (goal.Accepted || goal.After > 0 || len(goal.Stacks) > 0) {
		return Outcome{}, false // waiting for an operator command, not a commit
	}
	record, named := w.Record(goal.Stack)
	for _, source := range w.Sources {
		if named && record.Source != source.ID || goal.Source != "" && goal.Source != source.ID {
			continue
		}
		refused, reason := source.Status.Refused, source.Status.RefusedReason
		idx := slices.IndexFunc(refused, func(r swarm.Revision) bool { return Matches(r, goal.Revision) })
		switch change, _ := w.changeOf(source.ID); {
		case reason != "" && (goal.Revision == "" || idx >= 0 && idx == len(refused)-1):
			return Outcome{CodeRefused, "refused", reason + " → fix it, check it with `gitswarm validate` and push again"}, true
		case change.Refusal != "":
			return Outcome{CodeRefused, "refused", change.Revision.Short() + " was refused: " + change.Refusal}, true
		case idx >= 0:
			return Outcome{CodeRefused, "refused", fmt.Sprintf("%s was refused → run `gitswarm events` for the reason", refused[idx].Short())}, true
		}
	}
	return Outcome{}, false
}

// unrelated returns a function that reports whether a stack can be ignored because the awaited
// commit did not change it. This applies only when waiting for a whole commit rather than for named
// stacks.
//
// A source's stacks can be ignored only after the source has read the commit. If the source skipped
// the commit, none are ignored, because a later commit carries the changes.
func (w wait) unrelated() func(swarm.StackRecord) bool {
	revision := w.goal.Revision
	if revision == "" || w.goal.Stack != "" || len(w.goal.Stacks) > 0 {
		return func(swarm.StackRecord) bool { return false }
	}
	changed, read := map[swarm.StackName]bool{}, map[swarm.SourceID]bool{}
	for _, source := range w.Sources {
		read[source.ID] = Matches(source.Status.Head, revision)
	}
	for _, r := range w.Stacks {
		if change, recorded := w.changeOf(r.Source); recorded {
			changed[r.Name] = w.predatesRecord(r, change)
			continue
		}
		past := slices.ContainsFunc(r.History, func(e swarm.Ended) bool { return Matches(e.To.Revision, revision) })
		if past || w.seen.stacks[r.Name] || Matches(r.Head.Revision, revision) || Matches(r.Rollout.To.Revision, revision) {
			changed[r.Name], read[r.Source] = true, true
		}
	}
	for _, change := range w.recorded {
		read[change.Source] = read[change.Source] || change.Refusal == ""
		for _, part := range change.Parts {
			changed[part.Stack] = changed[part.Stack] || !part.NameTaken
		}
	}
	return func(r swarm.StackRecord) bool { return read[r.Source] && !changed[r.Name] }
}

// predatesRecord reports whether a commit had reached a stack before it was recorded. The record of a commit
// from before an upgrade has only the stacks that were still waiting.
func (w wait) predatesRecord(r swarm.StackRecord, commit changelog.Change) bool {
	earlier := func(to swarm.Rendered, at time.Time) bool {
		return to.Revision == commit.Revision && at.Before(commit.Began) && !changelog.RecordedBy(w.Changes.ChangesUnder(changelog.KeyOf(r)), at)
	}
	blocked := r.Problem != nil && earlier(r.Head, r.Problem.Since)
	ended := slices.ContainsFunc(r.History, func(e swarm.Ended) bool { return earlier(e.To, e.Began) })
	return blocked || ended || earlier(r.Rollout.To, r.Rollout.Began)
}
