package store

import (
	"fmt"
	"iter"
	"slices"

	"github.com/hashicorp/go-memdb"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	tableArchive = "archive" // one row
	byHistory    = "history" // of changes
	openKey      = "*"       // in byHistory
)

// archive is the index of the segments.
type archive struct {
	segments []*changelog.Segment // in the order in which they were written
	keys     changelog.KeySet     // of all archived changes
}

// with adds a segment to an archive that no view has seen yet.
func (a archive) with(segment *changelog.Segment) archive {
	if a.segments = append(a.segments, segment); !segment.Audit {
		a.keys = a.keys.Union(segment.Keys)
	}
	return a
}

func addArchiveTables(s *memdb.DBSchema) {
	table(s, tableArchive, key[archive]{func(*archive) string { return tableArchive }})
	further(s.Tables[tableChanges], byHistory, historyIndex{})
}

// historyIndex lists ended changes under their keys. Open changes share one key, because memdb rewrites all
// of a row's index entries with each update.
type historyIndex struct{}

// FromObject implements memdb.MultiIndexer.
func (historyIndex) FromObject(object any) (indexed bool, values [][]byte, err error) {
	keys := []string{openKey}
	if c := object.(*changelog.Change); !c.Ended.IsZero() {
		keys = c.Keys()
	}
	for _, key := range keys {
		values = append(values, append([]byte(key), 0))
	}
	return len(values) > 0, values, nil
}

// FromArgs implements memdb.Indexer.
func (historyIndex) FromArgs(args ...any) ([]byte, error) { return key[archive]{}.FromArgs(args...) }

// ChangesUnder yields the changes in memory whose Keys include key, in no useful order.
func (v *View) ChangesUnder(key string) iter.Seq[*changelog.Change] {
	return func(yield func(*changelog.Change) bool) {
		for c := range each[changelog.Change](v.txn, tableChanges, byHistory, key) {
			if !yield(c) {
				return
			}
		}
		for c := range each[changelog.Change](v.txn, tableChanges, byHistory, openKey) {
			if slices.Contains(c.Keys(), key) && !yield(c) {
				return
			}
		}
	}
}

// Segments returns the index of archived changes and audit events, in the order in which they were archived.
func (v *View) Segments() []*changelog.Segment { return archiveIn(v.txn).segments }

// AuditEvents returns the audit events in memory, oldest first.
func (v *View) AuditEvents() []swarm.Event { return v.eventsIn(tableAudit, 0, 0) }

// ArchivedKeys returns the keys of all archived changes.
func (v *View) ArchivedKeys() changelog.KeySet { return archiveIn(v.txn).keys }

func archiveIn(txn *memdb.Txn) archive {
	stored, _ := get[archive](txn, tableArchive, tableArchive)
	return stored
}

// archive refuses records that have already left memory, so that none is archived twice.
func (ch *change) archive(a changelog.Archival) error {
	for _, id := range a.Changes {
		c, found := ch.view().Change(id)
		if !found || c.Ended.IsZero() {
			return fmt.Errorf("archive change %s: %w", id, ErrStale)
		}
		remove(ch.txn, tableChanges, c)
	}
	var events []numbered
	for stored := range each[numbered](ch.txn, tableAudit, byID) {
		if stored.Event.Index > a.Audits {
			break
		}
		events = append(events, *stored)
	}
	for _, stored := range events {
		remove(ch.txn, tableAudit, stored)
	}
	var next archive
	for _, segment := range archiveIn(ch.txn).segments {
		if !slices.Contains(a.Drop, segment.Blob) {
			next = next.with(segment)
		}
	}
	if a.Into != nil {
		if a.Into.Audit && (len(events) == 0 || events[0].Event.Index != a.Into.First) {
			return fmt.Errorf("archive audit events: %w", ErrStale)
		}
		next = next.with(a.Into)
	}
	for _, page := range a.Pages {
		next = next.with(&page)
	}
	put(ch.txn, tableArchive, next)
	return nil
}

// markHistory wakes the archiver about once for each segment's worth of new records.
func (ch *change) markHistory(before meta) {
	ch.marks.history = ch.meta.Audits/changelog.SegmentEvents > before.Audits/changelog.SegmentEvents
	for id := before.Changes + 1; id <= ch.meta.Changes; id++ {
		c, _ := ch.view().Change(id)
		if int(id%changelog.SegmentParts) < max(len(c.Parts), 1) {
			ch.marks.history = true
		}
	}
}
