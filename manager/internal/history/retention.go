package history

import (
	"cmp"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	recentEvents   = 1000 // audit events that stay in memory
	recentChanges  = 200  // changes that stay in memory, whichever stacks they have
	memoryBudget   = 2500 // total weight of the ended changes in memory
	budgetPerStack = 2    // replaces memoryBudget in clusters where it gives more

	maxArchiveSize = 128 << 20      // bytes before compression, for changes and for audit events each
	expiryInterval = 24 * time.Hour // records that expire within it share one Raft entry
)

// weight estimates the memory of a change, in units of a typical part: about 2 KB with its index entries.
func weight(c *changelog.Change) int {
	text := len(c.Summary) + len(c.Refusal)
	for _, part := range c.Parts {
		text += len(part.State.Reason)
	}
	return max(len(c.Parts), 1) + text/1024
}

// surplus returns the changes that need not stay in memory, by ID. The budget goes to the recent changes,
// and then evenly to the first page of each stack's history, so that a busy stack does not displace a quiet one.
func surplus(view *store.View) []*changelog.Change {
	listed := make(map[string]int) // how many newer changes each key has
	for stack := range view.EachStack() {
		for _, key := range keysOf(*stack) {
			listed[key] = 0
		}
	}
	var byRow [pageRows][]*changelog.Change
	all := slices.Collect(view.RecentChanges())
	for i, c := range slices.Backward(all) {
		row := len(byRow)
		if len(all)-i <= recentChanges {
			row = 0
		}
		for _, key := range c.Keys() {
			if newer, exists := listed[key]; exists {
				row, listed[key] = min(row, newer), newer+1
			}
		}
		if row < len(byRow) {
			byRow[row] = append(byRow[row], c)
		}
	}
	kept, budget := required(view), max(memoryBudget, budgetPerStack*len(listed))
	for _, c := range slices.Concat(byRow[:]...) {
		if budget -= weight(c); budget < 0 {
			break
		}
		kept.add(view, c)
	}
	return slices.DeleteFunc(all, func(c *changelog.Change) bool { return kept[c.ID] })
}

// keptChanges is a set of changes that stay in memory.
type keptChanges map[changelog.ID]bool

// add keeps a change. For a commit that did not succeed, it also keeps the later attempts that decide its result.
func (k keptChanges) add(view *store.View, c *changelog.Change) {
	k[c.ID] = true
	if c.Kind != changelog.Commit || c.State().Outcome == changelog.Succeeded {
		return
	}
	result, _ := view.CommitResult(c.Source, c.Revision.Commit())
	k[result.ID] = true
	for _, part := range result.Parts {
		if part == c.Part(part.Stack) {
			continue
		}
		for attempt := range view.ChangesUnder(part.Key) {
			if attempt.Part(part.Stack) == part {
				k[attempt.ID] = true
			}
		}
	}
}

// required returns the changes that stay in memory at any age: the open ones, those of each source's head, and
// those of commits whose final status has not reached the forge.
func required(view *store.View) keptChanges {
	commits := make(map[swarm.SourceID][]swarm.Revision)
	for _, source := range view.Sources() {
		refused := source.Status.Refused // the last of them may be the branch's head
		commits[source.ID] = append(slices.Concat(source.Statuses.Commits, refused[max(len(refused)-1, 0):]), source.Status.Head)
	}
	kept := keptChanges{}
	for c := range view.RecentChanges() {
		awaited := c.Kind == changelog.Commit && slices.Contains(commits[c.Source], c.Revision)
		if c.Ended.IsZero() || awaited {
			kept.add(view, c)
		}
	}
	return kept
}

// expired returns what exceeds the retention period or maxArchiveSize, and when to look again.
func expired(view *store.View, now time.Time) (removal changelog.Archival, next time.Time) {
	cluster, _ := view.Cluster()
	retention := cmp.Or(cluster.Settings.HistoryRetention, changelog.DefaultRetention)
	wait := retention
	isExpired := func(at time.Time) bool {
		left := retention - now.Sub(at)
		if left > 0 {
			wait = min(wait, left)
		}
		return left <= 0
	}
	kept := required(view)
	for c := range view.RecentChanges() {
		if !kept[c.ID] && isExpired(c.Ended) {
			removal.Changes = append(removal.Changes, c.ID)
		}
	}
	for _, event := range view.AuditEvents() {
		if isExpired(event.At) {
			removal.Audits = event.Index
		}
	}
	sizes := make(map[bool]int) // by Segment.Audit
	for _, segment := range slices.Backward(view.Segments()) {
		if segment.PageOf != "" {
			continue
		}
		if sizes[segment.Audit] += segment.Size; sizes[segment.Audit] > maxArchiveSize || isExpired(segment.Newest) {
			removal.Drop = append(removal.Drop, segment.Blob)
		}
	}
	removal.Drop = append(removal.Drop, outdatedPages(view, removal)...)
	return removal, now.Add(max(wait, expiryInterval))
}
