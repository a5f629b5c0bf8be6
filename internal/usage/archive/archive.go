// Package archive keeps a node's usage in bounded files, and sums it up for time ranges. It has no index,
// keeps no samples in memory and never calls fsync. Damage to a file loses only the frames near it.
//
// Time is divided into spans. Frames are appended to the fine file of the current span. When the span is
// over, its coarser files are derived from that one, so no partial sum is ever lost in a crash.
package archive

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
)

const (
	spanLength = 3 * time.Hour

	// Retention counts spans instead of comparing times, so that a clock that is years ahead deletes nothing.
	maxSpans     = int(usage.Retention/spanLength) + 1
	maxFineSpans = int(usage.FineRetention/spanLength) + 1

	maxBytes     = 160 << 20 // of the spans that are over; 200 busy services need less
	maxFileBytes = 24 << 20  // of the current span
	maxUnwritten = 1 << 20   // bytes that wait in memory while the disk is full
)

// tiers are the resolutions, finest first. The last one only makes long ranges fast.
var tiers = [...]struct {
	step      time.Duration
	extension string
}{{usage.Interval, "15s"}, {usage.CoarseStep, "10m"}, {time.Hour, "1h"}}

// span describes the files of one span.
type span struct {
	start time.Time
	sizes [len(tiers)]int64 // 0 if the file does not exist
}

// Archive is a directory of usage files. It is safe for concurrent use.
type Archive struct {
	dir string
	log *slog.Logger

	mu        sync.Mutex
	current   time.Time // the start of the span that frames are appended to
	written   int64     // bytes in its fine file
	unwritten []byte    // what follows them
	encoder   encoder
	failing   bool
	derived   map[int64]bool // the spans whose coarser files this process has written, by Unix time
}

// New returns the archive in dir, which it creates with the first frame.
func New(dir string, log *slog.Logger) *Archive {
	return &Archive{dir: dir, log: log, derived: map[int64]bool{}}
}

func (a *Archive) path(start time.Time, tier int) string {
	return filepath.Join(a.dir, fmt.Sprintf("%d.%s", start.Unix(), tiers[tier].extension))
}

// Append stores a frame of usage.Interval. If that fails, it logs the error and retries with the next frame.
func (a *Archive) Append(frame usage.Frame) {
	a.mu.Lock()
	defer a.mu.Unlock()
	var err error
	if start := frame.Start.Truncate(spanLength); !start.Equal(a.current) {
		err = a.begin(start)
	}
	if a.written < maxFileBytes && len(a.unwritten) < maxUnwritten {
		a.unwritten = a.encoder.append(a.unwritten, frame, usage.Interval)
	}
	err = errors.Join(err, a.flush())
	if err != nil && !a.failing {
		a.log.Warn("failed to store usage history; retrying", "err", err)
	}
	a.failing = err != nil
}

// flush writes at a known offset, so that a retry overwrites what a failed attempt left.
func (a *Archive) flush() error {
	if len(a.unwritten) == 0 {
		return nil
	}
	file, err := os.OpenFile(a.path(a.current, 0), os.O_WRONLY|os.O_CREATE, 0o600)
	if errors.Is(err, fs.ErrNotExist) {
		err = errors.Join(err, os.MkdirAll(a.dir, 0o700)) // for the retry
	}
	if err != nil {
		return err
	}
	_, err = file.WriteAt(a.unwritten, a.written)
	if err = errors.Join(err, file.Close()); err == nil {
		a.written, a.unwritten = a.written+int64(len(a.unwritten)), nil
	}
	return err
}

// begin makes a span the current one, and tidies the others.
func (a *Archive) begin(start time.Time) error {
	errs := []error{a.flush(), os.MkdirAll(a.dir, 0o700)}
	a.current, a.written, a.unwritten, a.encoder = start, 0, nil, encoder{}
	delete(a.derived, start.Unix())
	spans, err := a.spans()
	errs = append(errs, err)
	if i := slices.IndexFunc(spans, func(s span) bool { return s.start.Equal(start) }); i >= 0 {
		errs = append(errs, a.reopen(spans[i]))
		spans = slices.Delete(spans, i, i+1)
	}
	return errors.Join(append(errs, a.tidy(spans))...)
}

// reopen continues a span after a restart, or after the clock was set back. Frames state their own step,
// so the finest file that is left can become the fine one.
func (a *Archive) reopen(s span) (err error) {
	for tier, size := range s.sizes {
		switch {
		case size == 0:
		case a.written == 0:
			a.written, err = size, errors.Join(err, os.Rename(a.path(s.start, tier), a.path(s.start, 0)))
		default:
			err = errors.Join(err, os.Remove(a.path(s.start, tier)))
		}
	}
	return err
}

// tidy derives the coarser files of the spans that are over, and deletes what exceeds the limits. After a
// restart it derives them again where it can, because a power failure may have torn them.
func (a *Archive) tidy(spans []span) error {
	slices.Reverse(spans)
	// A few spans in the future come from a wrong clock, and go first. If most are, the clock is wrong now.
	if future := slices.IndexFunc(spans, func(s span) bool { return s.start.Before(a.current) }); future > 0 && future < len(spans)/2 {
		spans = slices.Concat(spans[future:], spans[:future])
	}
	var errs []error
	var bytes int64
	for age, s := range spans {
		expired := age >= maxSpans || bytes >= maxBytes
		if !expired && s.sizes[0] > 0 && !a.derived[s.start.Unix()] {
			err := a.derive(&s)
			errs, a.derived[s.start.Unix()] = append(errs, err), err == nil
		}
		for tier, size := range s.sizes {
			replaced := tier == 0 && age >= maxFineSpans-1 && a.derived[s.start.Unix()]
			if size > 0 && (expired || replaced) {
				errs = append(errs, os.Remove(a.path(s.start, tier)))
				delete(a.derived, s.start.Unix())
			} else {
				bytes += size
			}
		}
	}
	return errors.Join(errs...)
}

// derive writes each coarser file of a span from the next finer one.
func (a *Archive) derive(s *span) error {
	data, err := os.ReadFile(a.path(s.start, 0))
	if err != nil {
		return err
	}
	temporary := filepath.Join(a.dir, "derived.tmp")
	for tier := 1; tier < len(tiers); tier++ {
		data = coarsen(data, tiers[tier].step)
		if err := os.WriteFile(temporary, data, 0o600); err != nil {
			return errors.Join(err, os.Remove(temporary))
		}
		if err := os.Rename(temporary, a.path(s.start, tier)); err != nil {
			return err
		}
		s.sizes[tier] = int64(len(data))
	}
	return nil
}

// coarsen merges the consecutive frames of a file that fall into the same step.
func coarsen(data []byte, step time.Duration) (coarse []byte) {
	var merged usage.Frame
	var out encoder
	flush := func() {
		if !merged.Start.IsZero() {
			coarse = out.append(coarse, merged, step)
		}
	}
	var totals usage.Totals
	for frame := range frames(data) {
		if start := frame.window.Since.Truncate(step); !start.Equal(merged.Start) {
			flush()
			merged = usage.Frame{Start: start}
		}
		merged.Host.Add(frame.decode(frame.host, &totals))
		for index, row := range frame.rows {
			merged.Of(frame.keys[index]).Add(frame.decode(row, &totals))
		}
	}
	flush()
	return coarse
}

// spans lists the files, oldest first.
func (a *Archive) spans() ([]span, error) {
	entries, err := os.ReadDir(a.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	var spans []span
	for _, entry := range entries { // sorted by name, so the files of a span are adjacent
		name, extension, _ := strings.Cut(entry.Name(), ".")
		seconds, nameErr := strconv.ParseInt(name, 10, 64)
		info, err := entry.Info()
		for tier := range tiers {
			if tiers[tier].extension != extension || nameErr != nil || err != nil {
				continue
			}
			if len(spans) == 0 || spans[len(spans)-1].start.Unix() != seconds {
				spans = append(spans, span{start: time.Unix(seconds, 0)})
			}
			spans[len(spans)-1].sizes[tier] = max(info.Size(), 1) // an empty file must expire too
		}
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.start.Unix(), b.start.Unix()) })
	return spans, nil
}
