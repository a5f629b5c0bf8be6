package history

import (
	"bytes"
	"cmp"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"iter"
	"math"
	"slices"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/internal/util/codec"
	"github.com/gitswarm/gitswarm/swarm"
)

// Reader finds records in memory and in the archive. It caches nothing.
type Reader struct {
	State changelog.Archive
	Blobs interface {
		Get(context.Context, swarm.Digest) ([]byte, error)
	}
}

// Change returns a change, or nil if it has expired or never existed.
func (r Reader) Change(ctx context.Context, id changelog.ID) (*changelog.Change, error) {
	if c, found := r.State.Change(id); found {
		return &c, nil
	}
	for _, segment := range r.State.Segments() {
		inRange := segment.First <= uint64(id) && uint64(id) <= segment.Last
		if !inRange || segment.Audit || segment.PageOf != "" {
			continue
		}
		changes, err := read[*changelog.Change](ctx, r, segment)
		if err != nil {
			return nil, err
		}
		if at := slices.IndexFunc(changes, func(c *changelog.Change) bool { return c.ID == id }); at >= 0 {
			return changes[at], nil
		}
	}
	return nil, nil
}

// RemovedBeside returns a stack that each of a stack's recent commits has removed, if there is one.
func (r Reader) RemovedBeside(ctx context.Context, stack swarm.StackRecord) (map[swarm.Revision]swarm.StackName, error) {
	changes, err := r.changes(ctx, keysOf(stack), math.MaxUint64, pageRows)
	removed := make(map[swarm.Revision]swarm.StackName)
	for _, c := range changes {
		for _, part := range c.Parts {
			if part.Removes && part.Key != changelog.KeyOf(stack) {
				removed[c.Revision] = part.Stack
			}
		}
	}
	return removed, err
}

// keysOf returns the keys of the changes that a stack's history lists.
func keysOf(stack swarm.StackRecord) []string {
	return []string{changelog.KeyOf(stack), changelog.SourceKey(stack.Source)}
}

// changes returns the newest changes with one of the keys and an ID below before, newest first.
func (r Reader) changes(ctx context.Context, keys []string, before changelog.ID, limit int) ([]*changelog.Change, error) {
	var found []*changelog.Change
	add := func(changes []*changelog.Change) {
		found = append(found, slices.DeleteFunc(changes, func(c *changelog.Change) bool { return c.ID >= before })...)
		slices.SortStableFunc(found, func(a, b *changelog.Change) int { return cmp.Compare(b.ID, a.ID) })
		found = slices.CompactFunc(found, func(a, b *changelog.Change) bool { return a.ID == b.ID })
		found = found[:min(len(found), limit)]
	}
	for _, key := range keys {
		add(slices.Collect(r.State.ChangesUnder(key)))
	}
	unrelated := func(c *changelog.Change) bool {
		return !slices.ContainsFunc(c.Keys(), func(key string) bool { return slices.Contains(keys, key) })
	}
	for segment := range r.segmentsWith(keys, before == math.MaxUint64 && limit <= pageRows) {
		tooOld := len(found) == limit && segment.Last < uint64(found[limit-1].ID)
		if tooNew := segment.First >= uint64(before); tooOld || tooNew {
			continue
		}
		changes, err := read[*changelog.Change](ctx, r, segment)
		if err != nil {
			return nil, err
		}
		if segment.PageOf == "" {
			changes = slices.DeleteFunc(changes, unrelated)
		}
		add(changes)
	}
	return found, nil
}

// segmentsWith yields the segments to search for the changes with one of the keys, the last one written first.
// For a first page, a key's stored page replaces its segments.
func (r Reader) segmentsWith(keys []string, firstPage bool) iter.Seq[*changelog.Segment] {
	return func(yield func(*changelog.Segment) bool) {
		var unpaged []string
		for _, key := range keys {
			if !r.isArchived(key) {
				continue
			}
			if page := r.pageOf(key); page == nil || !firstPage {
				unpaged = append(unpaged, key)
			} else if !yield(page) {
				return
			}
		}
		if len(unpaged) == 0 {
			return
		}
		wanted := changelog.NewKeySet(unpaged)
		for _, segment := range slices.Backward(r.State.Segments()) {
			if !segment.Audit && segment.Keys.Overlaps(wanted) && !yield(segment) {
				return
			}
		}
	}
}

func (r Reader) isArchived(key string) bool {
	return r.State.ArchivedKeys().Overlaps(changelog.NewKeySet([]string{key}))
}

func read[T any](ctx context.Context, r Reader, segment *changelog.Segment) (records []T, err error) {
	data, err := r.Blobs.Get(ctx, segment.Blob)
	if err == nil && segment.PageOf == "" {
		data, err = decompress(data)
	}
	if err == nil {
		err = codec.Decode(data, &records)
	}
	if err != nil {
		return nil, fmt.Errorf("read archived history: %w", err)
	}
	return records, nil
}

func decompress(data []byte) ([]byte, error) {
	r, err := gzip.NewReader(bytes.NewReader(data))
	if err != nil {
		return nil, err
	}
	return io.ReadAll(r)
}
