package manager

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/manager/sources"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// historyTimeout is how long the search of a branch's history may delay a commit.
const historyTimeout = 10 * time.Second

// inheritedParts covers the stacks that a force-pushed commit leaves as a dropped commit had them, as after
// `git commit --amend`. They get no update, but their state is now this commit's result.
func (a *accepter) inheritedParts(ctx context.Context, c *commit, updates []store.AcceptStack) (parts []changelog.Part) {
	ancestors := map[string]bool{c.revision.Commit(): true}
	for _, parent := range c.parents {
		ancestors[parent] = true
	}
	previous := c.source.Status.Head.Commit()
	if ancestors[previous] {
		return nil
	}
	changedBy := lastCommits(c.view, c.source.ID)
	for record := range c.view.EachStack() {
		last := changedBy[record.Name]
		updated := func(s store.AcceptStack) bool {
			renames := s.Transfer != nil && s.Transfer.From == record.Name
			return (s.Name == record.Name || renames) && s.Head.Revision == c.revision
		}
		if last == nil || record.Source != c.source.ID || slices.ContainsFunc(updates, updated) {
			continue
		}
		// A success needs no part, which spares most pushes the search.
		if old := last.Part(record.Name); old.State.Outcome != changelog.Succeeded && old.To.Revision == record.Head.Revision {
			parts = append(parts, changelog.Part{Stack: record.Name, To: record.Head, Removes: old.Removes})
		}
	}
	notDropped := func(p changelog.Part) bool {
		return ancestors[previous] || ancestors[changedBy[p.Stack].Revision.Commit()]
	}
	if parts = slices.DeleteFunc(parts, notDropped); len(parts) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, historyTimeout)
	defer cancel()
	credential, err := sources.Credential(ctx, a.blobs, c.source.Credential)
	if err == nil {
		_, err = a.config.Syncer.WentPast(ctx, c.source, credential, c.revision, func(ancestor swarm.Revision) bool {
			ancestors[ancestor.Commit()] = true
			parts = slices.DeleteFunc(parts, notDropped)
			return len(parts) == 0
		})
	}
	if err != nil { // the commit has those files either way, and must not succeed by mistake
		a.log.Warn("cannot rule out a force-push", "source", c.source.ID, "revision", c.revision, "err", err)
	}
	return parts
}

// lastCommits returns, for each stack, the newest recent commit of a source that has a part for it.
func lastCommits(view *store.View, source swarm.SourceID) map[swarm.StackName]*changelog.Change {
	last := make(map[swarm.StackName]*changelog.Change)
	for change := range view.RecentChanges() {
		if change.Kind == changelog.Commit && change.Source == source {
			for _, part := range change.Parts {
				last[part.Stack] = change
			}
		}
	}
	return last
}
