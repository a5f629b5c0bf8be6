package history

import (
	"context"
	"maps"
	"math"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Segments are written in order of time, so with many stacks each row of a history is in another one. The
// archiver therefore copies the first page of each key into a blob.
//
// Invariant: if a key has a page, each of its newest pageRows changes is in memory or in that page.

const (
	pageRows        = control.HistoryPage + 1 // the extra row shows that there is another page
	pagesPerCommand = 128
)

// pageOf returns the stored first page of a key, or nil.
func (r Reader) pageOf(key string) *changelog.Segment {
	for _, segment := range slices.Backward(r.State.Segments()) {
		if segment.PageOf == key {
			return segment
		}
	}
	return nil
}

// writePages maintains the invariant for changes that are about to leave memory. It also adds the pages that
// are missing, and drops those of removed stacks.
func (a Archiver) writePages(ctx context.Context, leaving []*changelog.Change) error {
	view := a.Store.View()
	keys := make(map[string][]changelog.ID) // with their leaving changes
	for stack := range view.EachStack() {
		for _, key := range keysOf(*stack) {
			keys[key] = nil
		}
	}
	for _, c := range leaving {
		for _, key := range c.Keys() {
			if ids, listed := keys[key]; listed {
				keys[key] = append(ids, c.ID)
			}
		}
	}
	var update changelog.Archival
	for _, segment := range view.Segments() {
		if _, listed := keys[segment.PageOf]; segment.PageOf != "" && !listed {
			update.Drop = append(update.Drop, segment.Blob)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if err := a.writePage(ctx, Reader{view, a.Blobs}, key, keys[key], &update); err != nil {
			return err
		}
		if len(update.Pages) == pagesPerCommand {
			if err := a.propose(ctx, update); err != nil {
				return err
			}
			update = changelog.Archival{}
		}
	}
	return a.propose(ctx, update)
}

// writePage adds the new page of a key to update, if it needs one.
func (a Archiver) writePage(ctx context.Context, r Reader, key string, leaving []changelog.ID, update *changelog.Archival) error {
	old := r.pageOf(key)
	if missing := old == nil && r.isArchived(key); !missing && len(leaving) == 0 {
		return nil
	}
	rows, err := r.changes(ctx, []string{key}, math.MaxUint64, pageRows)
	if err != nil {
		// An unreadable blob must not keep records in memory. Without a page, readers search the segments,
		// and report the error if they need that blob.
		if old != nil {
			update.Drop = append(update.Drop, old.Blob)
		}
		return ctx.Err()
	}
	rows = slices.DeleteFunc(rows, func(c *changelog.Change) bool { return c.Ended.IsZero() })
	if old != nil {
		needed := func(c *changelog.Change) bool { return slices.Contains(leaving, c.ID) && !c.Ended.Before(old.Newest) }
		if !slices.ContainsFunc(rows, needed) {
			return nil
		}
		update.Drop = append(update.Drop, old.Blob)
	}
	if len(rows) == 0 {
		return nil
	}
	page := changelog.Segment{PageOf: key, First: uint64(rows[len(rows)-1].ID), Last: uint64(rows[0].ID)}
	for i, c := range rows {
		row := *c
		row.Parts = slices.DeleteFunc(slices.Clone(c.Parts), func(p *changelog.Part) bool { return p.Key != key })
		if rows[i] = &row; c.Ended.After(page.Newest) {
			page.Newest = c.Ended
		}
	}
	data, err := codec.Encode(rows)
	if err != nil {
		return err
	}
	page.Blob, err = a.Blobs.Put(ctx, data)
	update.Pages = append(update.Pages, page)
	return err
}

// outdatedPages returns the pages that may have a copy of a change that removal deletes.
func outdatedPages(view *store.View, removal changelog.Archival) (pages []swarm.Digest) {
	var deleted []*changelog.Segment
	for _, id := range removal.Changes {
		c, _ := view.Change(id)
		deleted = append(deleted, &changelog.Segment{Last: uint64(id), Keys: changelog.NewKeySet(c.Keys())})
	}
	for _, segment := range view.Segments() {
		if !segment.Audit && slices.Contains(removal.Drop, segment.Blob) {
			deleted = append(deleted, segment)
		}
	}
	for _, page := range view.Segments() {
		if page.PageOf == "" {
			continue
		}
		key := changelog.NewKeySet([]string{page.PageOf})
		if slices.ContainsFunc(deleted, func(s *changelog.Segment) bool { return s.Last >= page.First && s.Keys.Overlaps(key) }) {
			pages = append(pages, page.Blob)
		}
	}
	return pages
}
