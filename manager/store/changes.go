package store

import (
	"cmp"
	"fmt"
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	tableChanges     = "changes"
	tableOpenChanges = "open_changes" // derived from tableChanges, so snapshots leave it out
	byCommit         = "commit"
)

// openChanges lists the changes that have an open part for a stack, oldest first. A memdb index would be
// rewritten for all stacks of a change whenever one of them progresses.
type openChanges struct {
	stack swarm.StackName
	ids   []changelog.ID
}

func addChangeTables(s *memdb.DBSchema) {
	table(s, tableOpenChanges, key[openChanges]{func(v *openChanges) string { return string(v.stack) }})
	changes := table(s, tableChanges, key[changelog.Change]{func(v *changelog.Change) string { return eventKey(uint64(v.ID)) }})
	further(changes, byCommit, key[changelog.Change]{func(v *changelog.Change) string { return v.Revision.Commit() }})
}

// insertChange adds a change whose ID is greater than all others.
func insertChange(txn *memdb.Txn, c changelog.Change) error {
	for _, part := range c.Parts {
		if part == nil || part.Stack == "" {
			return fmt.Errorf("change %s has a part without a stack", c.ID)
		}
		if !part.State.Outcome.Final() {
			open, _ := get[openChanges](txn, tableOpenChanges, string(part.Stack))
			put(txn, tableOpenChanges, openChanges{part.Stack, append(slices.Clip(open.ids), c.ID)})
		}
	}
	return txn.Insert(tableChanges, &c)
}

// updatePart replaces an open part of a change.
func (ch *change) updatePart(c changelog.Change, part changelog.Part) {
	put(ch.txn, tableChanges, c.With(part, ch.now))
	if !part.State.Outcome.Final() {
		return
	}
	open, _ := get[openChanges](ch.txn, tableOpenChanges, string(part.Stack))
	open.ids = slices.DeleteFunc(slices.Clone(open.ids), func(id changelog.ID) bool { return id == c.ID })
	if len(open.ids) == 0 {
		remove(ch.txn, tableOpenChanges, open)
	} else {
		put(ch.txn, tableOpenChanges, open)
	}
}

// LastChange returns the ID of the newest change, or zero if none was recorded yet. Right after a restore,
// it is the last of the IDs that were skipped.
func (v *View) LastChange() changelog.ID {
	m, _ := get[meta](v.txn, tableMeta, tableMeta)
	return m.Changes
}

// Change returns an open or recent change.
func (v *View) Change(id changelog.ID) (changelog.Change, bool) {
	return get[changelog.Change](v.txn, tableChanges, eventKey(uint64(id)))
}

// RecentChanges yields the open and recent changes, oldest first.
func (v *View) RecentChanges() iter.Seq[*changelog.Change] {
	return each[changelog.Change](v.txn, tableChanges, byID)
}

// OpenChanges returns the changes whose part for a stack is open, oldest first.
func (v *View) OpenChanges(stack swarm.StackName) (changes []changelog.Change) {
	open, _ := get[openChanges](v.txn, tableOpenChanges, string(stack))
	for _, id := range open.ids {
		c, _ := v.Change(id)
		changes = append(changes, c)
	}
	return changes
}

// CommitResult returns what became of a source's commit; see changelog.OfCommit. If an abbreviated hash
// matches several commits, it means the one that was deployed last.
func (v *View) CommitResult(source swarm.SourceID, hash string) (changelog.Change, bool) {
	changes := list[changelog.Change](v.txn, tableChanges, byCommit+"_prefix", hash)
	if changes = slices.DeleteFunc(changes, func(c changelog.Change) bool { return c.Source != source }); len(changes) == 0 {
		return changelog.Change{}, false
	}
	byAge := func(a, b changelog.Change) int { return cmp.Compare(a.ID, b.ID) }
	hash = slices.MaxFunc(changes, byAge).Revision.Commit()
	changes = slices.DeleteFunc(changes, func(c changelog.Change) bool { return c.Revision.Commit() != hash })
	for _, c := range changes {
		changes = append(changes, v.inheritedAttempts(c)...)
	}
	slices.SortStableFunc(changes, byAge)
	return changelog.OfCommit(changes)
}

// inheritedAttempts returns the later attempts at the parts that a commit has from one that a force-push
// dropped. They are recorded under the dropped commit, because the stack keeps that revision.
func (v *View) inheritedAttempts(c changelog.Change) (attempts []changelog.Change) {
	for _, part := range c.Parts {
		dropped := part.To.Revision.Commit()
		if c.Kind != changelog.Commit || dropped == "" || dropped == c.Revision.Commit() {
			continue
		}
		for _, later := range list[changelog.Change](v.txn, tableChanges, byCommit+"_prefix", dropped) {
			if again := later.Part(part.Stack); again != nil && later.ID > c.ID && later.Source == c.Source {
				later.Kind, later.Parts = changelog.Retry, []*changelog.Part{again}
				attempts = append(attempts, later)
			}
		}
	}
	return attempts
}

// Recorded returns the command with a request to record it as a change, if all managers can.
func (s *Store) Recorded(c Command) Command {
	if c.Change = cmp.Or(c.Change, &changelog.Request{}); !s.Speaks(swarm.ChangeLevel) {
		c.Change = nil
	}
	return c
}
