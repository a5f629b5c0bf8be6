package history

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/changelog"
	"github.com/gitswarm/gitswarm/swarm"
)

// EventQuery selects events.
type EventQuery struct {
	// Stacks has the names to select, each with the Raft index of its last event. Nil selects all events.
	Stacks map[string]uint64

	After uint64    // Raft index
	Since time.Time // inclusive
	Limit int       // selects the newest of the matching events; 0 selects all
}

func (q EventQuery) excludes(e swarm.Event) bool {
	otherStack := q.Stacks != nil && e.Index > q.Stacks[string(e.Stack)]
	return otherStack || e.Index <= q.After || e.At.Before(q.Since)
}

// Events emits the matching events, oldest first. It takes them from recent, the events in memory, and from
// the archive. Without a limit, it holds one segment at a time.
func (r Reader) Events(ctx context.Context, recent []swarm.Event, q EventQuery, emit func(swarm.Event) error) error {
	events := slices.DeleteFunc(slices.Clone(recent), q.excludes)
	merge := func(segment *changelog.Segment) error {
		archived, err := read[swarm.Event](ctx, r, segment)
		events = append(slices.DeleteFunc(archived, q.excludes), events...)
		slices.SortStableFunc(events, func(a, b swarm.Event) int { return cmp.Compare(a.Index, b.Index) })
		return err
	}
	segments := r.eventSegments(q)
	if q.Limit > 0 {
		for _, segment := range slices.Backward(segments) {
			if len(events) >= q.Limit && segment.Last < events[len(events)-q.Limit].Index {
				break
			}
			if err := merge(segment); err != nil {
				return err
			}
		}
		events, segments = events[max(len(events)-q.Limit, 0):], nil
	}
	for len(events) > 0 || len(segments) > 0 {
		var err error
		if len(events) == 0 || len(segments) > 0 && segments[0].First < events[0].Index {
			err, segments = merge(segments[0]), segments[1:]
		} else {
			err, events = emit(events[0]), events[1:]
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// eventSegments returns the segments that may hold matching events, oldest first.
func (r Reader) eventSegments(q EventQuery) (segments []*changelog.Segment) {
	stacks := changelog.NewKeySet(slices.Collect(maps.Keys(q.Stacks)))
	for _, segment := range r.State.Segments() {
		inRange := segment.Audit && segment.Last > q.After && !segment.Newest.Before(q.Since)
		if inRange && (q.Stacks == nil || segment.Keys.Overlaps(stacks)) {
			segments = append(segments, segment)
		}
	}
	return segments
}
