package logstore

import (
	"bytes"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/runtime/tasklog"
	"github.com/gitswarm/gitswarm/swarm"
)

// Read calls emit for the lines that a query asks for, in the order of their times, and then for the
// gaps in the range. It does not follow. A line's Text is valid until emit returns.
//
// Tail counts the matching lines of each task in query.Tasks. Other tasks only fill up their replica's
// lines to that number, so that the output does not grow with each deployment.
func (s *Store) Read(ctx context.Context, query swarm.LogQuery, emit func(swarm.LogLine) error) (err error) {
	r := &reader{selection: newSelection(query), since: math.MinInt64, until: math.MaxInt64}
	if !query.Since.IsZero() {
		r.since = unixNano(query.Since)
	}
	if !query.Until.IsZero() {
		r.until = unixNano(query.Until)
	}
	if query.Grep != "" {
		if r.pattern, err = compilePattern(query.Grep); err != nil {
			return err
		}
	}
	snap, err := s.snapshot(r.selection)
	if err != nil {
		return fmt.Errorf("read logs: %w", err)
	}
	defer snap.close()

	cursors := r.newCursors(snap)
	if query.Tail >= 0 {
		r.seekTails(ctx, cursors)
	}
	if err := r.merge(ctx, cursors, emit); err != nil || len(query.Stacks) == 0 {
		return err
	}
	if query.Tail < 0 || !query.Since.IsZero() { // the last lines are no range
		r.gaps = append(r.gaps, snap.gaps(r.selection)...)
	}
	for _, gap := range r.gaps {
		if r.overlaps(gap.From.UnixNano(), gap.To.UnixNano()) {
			if err := emit(swarm.LogLine{Gap: &gap}); err != nil {
				return err
			}
		}
	}
	return nil
}

// unixNano is t.UnixNano, but saturates for years that it cannot represent.
func unixNano(t time.Time) int64 { return int64(t.Sub(time.Unix(0, 0))) }

// reader holds the state of one query.
type reader struct {
	selection
	since, until int64    // inclusive, in Unix nanoseconds
	pattern      *pattern // nil selects all lines
	gaps         []swarm.LogGap
}

func (r *reader) overlaps(first, last int64) bool { return last >= r.since && first <= r.until }

// cursor is a position in the log of one task.
type cursor struct {
	segments []*segment // not yet opened
	from     int64      // offset in the first of them before which blocks are skipped
	skip     int        // matching lines to skip

	file    segmentReader
	current *segment
	blocks  []block         // of current, not yet read
	lines   []swarm.LogLine // of the last block, not yet emitted
	buffer  []swarm.LogLine
}

// newCursors returns a cursor for each log that has segments in the range.
func (r *reader) newCursors(snap *snapshot) (cursors []*cursor) {
	for _, log := range snap.logs {
		log = slices.DeleteFunc(slices.Clone(log), func(seg *segment) bool {
			return !r.overlaps(seg.First.UnixNano(), seg.Last.UnixNano())
		})
		if len(log) > 0 {
			cursors = append(cursors, &cursor{segments: log})
		}
	}
	return cursors
}

// open moves the cursor to a segment, and lists its blocks that are in the range.
func (r *reader) open(c *cursor, seg *segment) {
	blocks, err := c.file.open(seg)
	r.noteLoss(seg, err)
	c.current, c.blocks = seg, slices.DeleteFunc(blocks, func(b block) bool { return !r.overlaps(b.First, b.Last) })
}

// noteLoss records that a segment could not be read completely, unless err is nil.
func (r *reader) noteLoss(seg *segment, err error) {
	gap := swarm.LogGap{Service: seg.Service, Reason: swarm.LogDamaged, From: seg.First, To: seg.Last}
	if errors.Is(err, fs.ErrNotExist) {
		gap.Reason = swarm.LogEvicted
	}
	if err != nil && !slices.Contains(r.gaps, gap) {
		r.gaps = append(r.gaps, gap)
	}
}

// match returns the selected records of a block of the cursor's segment.
func (r *reader) match(c *cursor, b block) []swarm.LogLine {
	data, err := c.file.read(b)
	if err != nil {
		r.noteLoss(c.current, err)
		return nil
	}
	c.buffer = c.buffer[:0]
	collect := func(line swarm.LogLine) error {
		if at := line.At.UnixNano(); r.overlaps(at, at) {
			c.buffer = append(c.buffer, line)
		}
		return nil
	}
	take, records := collect, bytes.SplitSeq(data, newline)
	filter := lineFilter{pattern: r.pattern, emit: collect}
	if r.pattern != nil {
		take = filter.take
		if len(r.pattern.literals) > 0 && !b.HasParts {
			records = slices.Values(r.pattern.candidates(data))
		}
	}
	for record := range records {
		if line, ok := tasklog.Parse(record); ok {
			_ = take(swarm.LogLine{Task: c.current.Task, At: line.At, Stderr: line.Stderr, Text: line.Text, Part: line.Part})
		}
	}
	_ = filter.end() // collect does not fail
	return c.buffer
}

// seekTails moves the cursors to the lines that Tail selects.
func (r *reader) seekTails(ctx context.Context, cursors []*cursor) {
	last := func(c *cursor) *segment { return c.segments[len(c.segments)-1] }
	slices.SortStableFunc(cursors, func(a, b *cursor) int { return compareLast(last(b), last(a)) })
	type replica struct {
		stack, service string
		slot           int
	}
	found := make(map[replica]int)
	for _, c := range cursors {
		seg, want := last(c), r.Tail
		key := replica{seg.Owner.Key, seg.Service.Name(), seg.Slot}
		if !r.listed[seg.Task] {
			want -= found[key]
		}
		found[key] += r.seekTail(ctx, c, want)
	}
}

// seekTail moves a cursor to its last count matching lines, and returns how many there are.
func (r *reader) seekTail(ctx context.Context, c *cursor, count int) (found int) {
	var matching []*segment // newest first
	for _, seg := range slices.Backward(c.segments) {
		if found >= count || ctx.Err() != nil {
			break
		}
		r.open(c, seg)
		for _, b := range slices.Backward(c.blocks) {
			lines := r.match(c, b)
			if len(lines) == 0 {
				continue
			}
			for _, line := range lines {
				if !line.Part {
					found++
				}
			}
			if c.from, matching = b.offset, append(matching, seg); found >= count {
				break
			}
		}
	}
	c.file.close()
	slices.Reverse(matching)
	*c = cursor{segments: slices.Compact(matching), from: c.from, skip: max(found-max(count, 0), 0)}
	return found - c.skip
}

// advance makes c.lines non-empty. At the end of the log, it releases the cursor and returns false.
func (r *reader) advance(ctx context.Context, c *cursor) bool {
	for len(c.lines) == 0 {
		switch {
		case ctx.Err() != nil || len(c.blocks)+len(c.segments) == 0:
			c.file.close()
			*c = cursor{}
			return false
		case len(c.blocks) == 0:
			r.open(c, c.segments[0])
			c.blocks = slices.DeleteFunc(c.blocks, func(b block) bool { return b.offset < c.from })
			c.segments, c.from = c.segments[1:], 0
		default:
			c.lines, c.blocks = r.match(c, c.blocks[0]), c.blocks[1:]
			for ; c.skip > 0 && len(c.lines) > 0; c.lines = c.lines[1:] {
				if !c.lines[0].Part {
					c.skip--
				}
			}
		}
	}
	return true
}

// merge emits the lines of all cursors in the order of their times. A log is opened only when its
// turn comes, so memory depends on how many containers ran at once, not on how many there were.
func (r *reader) merge(ctx context.Context, cursors []*cursor, emit func(swarm.LogLine) error) error {
	queue := cursorHeap(slices.DeleteFunc(cursors, func(c *cursor) bool { return len(c.segments) == 0 }))
	heap.Init(&queue)
	defer func() {
		for _, c := range queue {
			c.file.close()
		}
	}()
	for len(queue) > 0 {
		c := queue[0]
		if len(c.lines) > 0 {
			if err := emit(c.lines[0]); err != nil {
				return err
			}
			c.lines = c.lines[1:]
		}
		if r.advance(ctx, c) {
			heap.Fix(&queue, 0)
		} else {
			heap.Pop(&queue) // which does not compare the cursor that it removes
		}
	}
	return ctx.Err()
}

// next returns the earliest time that the cursor's next line can have.
func (c *cursor) next() time.Time {
	if len(c.lines) > 0 {
		return c.lines[0].At
	}
	return c.segments[0].First
}

// cursorHeap implements heap.Interface. The cursor with the earliest line comes first.
type cursorHeap []*cursor

func (h *cursorHeap) Len() int           { return len(*h) }
func (h *cursorHeap) Less(i, j int) bool { return (*h)[i].next().Before((*h)[j].next()) }
func (h *cursorHeap) Swap(i, j int)      { (*h)[i], (*h)[j] = (*h)[j], (*h)[i] }
func (h *cursorHeap) Push(c any)         { *h = append(*h, c.(*cursor)) }

func (h *cursorHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
