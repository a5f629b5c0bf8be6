// Package history archives, expires and reads the records of changes and the audit events.
//
// The leader moves records from memory into compressed blobs, called segments. Replication, encryption and
// cluster backups treat those like any other blob. The package never decides the outcome of a change.
package history

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/controller"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/manager/blobs"
	"github.com/gitswarm/gitswarm/manager/store"
	"github.com/gitswarm/gitswarm/swarm"
)

// Archiver bounds the records in memory, and enforces their retention.
type Archiver struct {
	Store *store.Store
	Blobs *blobs.Blobs
}

// Controller runs the archiver when records have accumulated, the settings change, or a record expires.
func (a Archiver) Controller() controller.Controller {
	return controller.Controller{
		Name: "history", Store: a.Store,
		Keys: func(touched store.Touched) []string {
			if touched.Everything || touched.History {
				return []string{controller.All}
			}
			return nil
		},
		Reconcile: func(ctx context.Context, _ controller.Request) (time.Time, error) { return a.Maintain(ctx) },
	}
}

// Maintain makes one pass, and returns when the next records expire.
func (a Archiver) Maintain(ctx context.Context) (time.Time, error) {
	view, now := a.Store.View(), a.Store.Now()
	if !a.Store.Speaks(swarm.ChangeLevel) {
		return now.Add(expiryInterval), nil
	}
	if err := cmp.Or(a.archiveChanges(ctx, surplus(view)), a.archiveEvents(ctx, view.AuditEvents())); err != nil {
		return time.Time{}, fmt.Errorf("archive history: %w", err)
	}
	removal, next := expired(a.Store.View(), now)
	if err := a.propose(ctx, removal); err != nil {
		return time.Time{}, fmt.Errorf("expire history: %w", err)
	}
	if err := a.writePages(ctx, nil); err != nil { // replaces those that had expired records
		return time.Time{}, fmt.Errorf("index history: %w", err)
	}
	return next, nil
}

// propose applies an archival, unless it is empty.
func (a Archiver) propose(ctx context.Context, archival changelog.Archival) error {
	removesRecords := len(archival.Changes) > 0 || archival.Audits > 0
	if !removesRecords && len(archival.Drop)+len(archival.Pages) == 0 {
		return nil
	}
	_, err := a.Store.Propose(ctx, store.Command{Archive: &archival})
	return err
}

// archiveChanges writes as many full segments as changes, which are sorted by ID, can fill.
func (a Archiver) archiveChanges(ctx context.Context, changes []*changelog.Change) error {
	var batches [][]*changelog.Change
	start, size := 0, 0
	for i, c := range changes {
		if size += weight(c); size >= changelog.SegmentParts {
			batches, start, size = append(batches, changes[start:i+1]), i+1, 0
		}
	}
	if err := a.writePages(ctx, changes[:start]); err != nil {
		return err
	}
	for _, batch := range batches {
		last := batch[len(batch)-1]
		newest := slices.MaxFunc(batch, func(a, b *changelog.Change) int { return a.Ended.Compare(b.Ended) })
		segment := changelog.Segment{First: uint64(batch[0].ID), Last: uint64(last.ID), Newest: newest.Ended}
		archival := changelog.Archival{Into: &segment}
		var keys []string
		for _, c := range batch {
			archival.Changes, keys = append(archival.Changes, c.ID), append(keys, c.Keys()...)
		}
		if err := a.write(ctx, archival, keys, batch); err != nil {
			return err
		}
	}
	return nil
}

func (a Archiver) archiveEvents(ctx context.Context, events []swarm.Event) error {
	for ; len(events) >= recentEvents+changelog.SegmentEvents; events = events[changelog.SegmentEvents:] {
		batch := events[:changelog.SegmentEvents]
		last := batch[len(batch)-1]
		segment := changelog.Segment{Audit: true, First: batch[0].Index, Last: last.Index, Newest: last.At}
		var stacks []string
		for _, event := range batch {
			stacks = append(stacks, string(event.Stack))
		}
		if err := a.write(ctx, changelog.Archival{Audits: last.Index, Into: &segment}, stacks, batch); err != nil {
			return err
		}
	}
	return nil
}

// write stores records on a majority of the managers before it removes them from memory.
func (a Archiver) write(ctx context.Context, archival changelog.Archival, keys []string, records any) error {
	data, err := codec.Encode(records)
	if err != nil {
		return err
	}
	var compressed bytes.Buffer
	w := gzip.NewWriter(&compressed)
	_, err = w.Write(data)
	if err := errors.Join(err, w.Close()); err != nil {
		return err
	}
	archival.Into.Size, archival.Into.Keys = len(data), changelog.NewKeySet(keys)
	if archival.Into.Blob, err = a.Blobs.Put(ctx, compressed.Bytes()); err != nil {
		return err
	}
	return a.propose(ctx, archival)
}
