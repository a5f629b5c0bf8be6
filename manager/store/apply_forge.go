package store

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/gitswarm/gitswarm/swarm"
)

// noteForge stores the state of a source's pull requests. Pull requests that are not in the command
// are left unchanged.
func (ch *change) noteForge(n NoteForge) error {
	source, ok := get[swarm.Source](ch.txn, tableSources, string(n.Source))
	if !ok {
		return fmt.Errorf("update forge state of source %q: %w", n.Source, ErrNotFound)
	}
	source.Reviews = slices.DeleteFunc(slices.Clone(source.Reviews), func(r swarm.Review) bool {
		return slices.Contains(n.Ended, r.Number) || slices.ContainsFunc(n.Set, func(next swarm.Review) bool { return next.Number == r.Number })
	})
	source.Reviews = append(source.Reviews, n.Set...)
	slices.SortFunc(source.Reviews, func(a, b swarm.Review) int { return cmp.Compare(a.Number, b.Number) })
	if n.Unreviewed != nil {
		source.Unreviewed = *n.Unreviewed
	}
	if n.Statuses != nil {
		source.Statuses = *n.Statuses
	}
	if n.Unreported != nil {
		source.Unreported = *n.Unreported
	}
	source.PreviewContext = cmp.Or(n.PreviewContext, source.PreviewContext)
	put(ch.txn, tableSources, source)
	ch.marks.source(n.Source)
	return nil
}
