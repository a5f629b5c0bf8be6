package archive

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"maps"
	"os"
	"slices"
	"sort"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
)

// Read sums up the frames that a query selects. A file that cannot be read is a gap.
func (a *Archive) Read(ctx context.Context, query usage.Range) (*usage.Report, error) {
	if len(query.Windows) == 0 || len(query.Windows) > usage.MaxWindows {
		return nil, fmt.Errorf("read usage history: %d windows, want 1 to %d", len(query.Windows), usage.MaxWindows)
	}
	top := min(max(query.Top, 0), usage.MaxTop)
	s := &scan{query: query, room: 2 * top, services: map[usage.Key]*tally{}}
	if err := a.scan(ctx, s); err != nil {
		return nil, err
	}
	if top > 0 && len(s.services) > 2*top { // only now is it known which services need points
		s = &scan{query: query, services: largest(s.services, top)}
		if err := a.scan(ctx, s); err != nil {
			return nil, err
		}
	}
	report := &usage.Report{Host: s.host}
	for _, key := range sortedKeys(s.services) {
		report.Services = append(report.Services, s.services[key].Series)
	}
	if query.Stack != nil && len(report.Services) == 0 {
		report.Host = usage.Series{} // most nodes of a large cluster have nothing of a stack
	}
	return report, nil
}

// tally is a service's part of a scan.
type tally struct {
	usage.Series
	points bool // otherwise it gets only a total
	done   bool // it needs no total, or an earlier scan has computed it
}

// scan is one pass over the files.
type scan struct {
	query    usage.Range
	room     int // how many services get points, in the order in which they appear
	host     usage.Series
	services map[usage.Key]*tally
}

func sortedKeys(services map[usage.Key]*tally) []usage.Key {
	return slices.SortedFunc(maps.Keys(services), func(a, b usage.Key) int {
		return cmp.Or(cmp.Compare(a.Service, b.Service), cmp.Compare(a.Owner.Key, b.Owner.Key), cmp.Compare(a.Owner.Source, b.Owner.Source))
	})
}

// largest prepares a second scan, in which the top services by memory and by CPU get points.
func largest(services map[usage.Key]*tally, top int) map[usage.Key]*tally {
	next := make(map[usage.Key]*tally, len(services))
	for key, t := range services {
		next[key] = &tally{Series: usage.Series{Key: key, Total: t.Total}, done: true}
	}
	keys := sortedKeys(services)
	for _, field := range []int{usage.MemoryPeak, usage.CPU} {
		slices.SortStableFunc(keys, func(a, b usage.Key) int { return cmp.Compare(services[b].Total[field], services[a].Total[field]) })
		for _, key := range keys[:top] {
			next[key] = &tally{Series: usage.Series{Key: key}, points: true}
		}
	}
	return next
}

func (a *Archive) scan(ctx context.Context, s *scan) error {
	a.mu.Lock()
	spans, err := a.spans()
	current, written, unwritten := a.current, a.written, slices.Clone(a.unwritten)
	a.mu.Unlock()
	if err != nil {
		return fmt.Errorf("read usage history: %w", err)
	}
	if !slices.ContainsFunc(spans, func(s span) bool { return s.start.Equal(current) }) {
		s.add(unwritten) // the disk had no room for the file
	}
	var data bytes.Buffer
	for _, span := range spans {
		tier, wanted := span.tierFor(s.query.Windows)
		if !wanted {
			continue
		}
		if err := ctx.Err(); err != nil {
			return fmt.Errorf("read usage history: %w", err)
		}
		limit, rest := 2*int64(maxFileBytes), []byte(nil)
		if span.start.Equal(current) {
			limit, rest = min(limit, written), unwritten
		}
		data.Reset()
		data.Grow(int(min(limit, span.sizes[tier])) + len(rest) + bytes.MinRead)
		if file, err := os.Open(a.path(span.start, tier)); err == nil {
			_, _ = data.ReadFrom(io.LimitReader(file, limit)) // the frames before an error count
			_ = file.Close()
		}
		data.Write(rest)
		s.add(data.Bytes())
	}
	return nil
}

// tierFor returns the coarsest file in which no window begins or ends inside a frame, or else the finest.
// It reports whether any window overlaps the span.
func (s span) tierFor(windows []usage.Window) (best int, wanted bool) {
	end := s.start.Add(spanLength)
	var edges []time.Time
	for _, w := range windows {
		if w.Since.Before(end) && w.Until.After(s.start) {
			edges = append(edges, w.Since, w.Until)
		}
	}
	best = -1
	for tier, size := range s.sizes {
		splits := func(edge time.Time) bool {
			return edge.After(s.start) && edge.Before(end) && !edge.Truncate(tiers[tier].step).Equal(edge)
		}
		if size > 0 && (best < 0 || size > 1 && !slices.ContainsFunc(edges, splits)) {
			best = tier
		}
	}
	return best, len(edges) > 0
}

// add adds the frames of a file.
func (s *scan) add(data []byte) {
	windows := s.query.Windows
	skipped := &tally{done: true}
	var totals usage.Totals
	var tallies []*tally // by the index of the key, to save a lookup for each row
	for frame := range frames(data) {
		tallies = append(tallies[:frame.known], make([]*tally, len(frame.keys)-frame.known)...)
		window := sort.Search(len(windows), func(i int) bool { return !windows[i].Until.Before(frame.window.Until) })
		if window == len(windows) || frame.window.Since.Before(windows[window].Since) {
			continue
		}
		if frame.decode(frame.host, &totals); s.query.Stack != nil {
			totals = usage.Totals{usage.Observed: totals[usage.Observed]}
		}
		s.host.Add(window, &totals)
		for index, row := range frame.rows {
			if key := &frame.keys[index]; tallies[index] == nil || key.Owner.Key == "" { // that selection depends on the time
				if tallies[index] = skipped; s.query.Selects(*key, frame.window) {
					tallies[index] = s.tallyOf(*key)
				}
			}
			if t := tallies[index]; t.points {
				t.Add(window, frame.decode(row, &totals))
			} else if !t.done {
				t.Total.Add(frame.decode(row, &totals))
			}
		}
	}
}

func (s *scan) tallyOf(key usage.Key) *tally {
	t := s.services[key]
	if t == nil {
		t = &tally{Series: usage.Series{Key: key}, points: len(s.services) < s.room}
		s.services[key] = t
	}
	return t
}
