package archive

import (
	"context"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/gitswarm/gitswarm/internal/continuous"
	"github.com/gitswarm/gitswarm/internal/offsite"
)

const (
	// commitDelay is how much log a recovery reads beyond its time, if there is any. A transaction takes the
	// time of its commit before it writes the record.
	commitDelay = time.Second

	parallelLists = 8
)

// A Recovery is the part of a window that brings a database to a point in time.
type Recovery struct {
	Base continuous.Base

	// Every commit before From is older than the time, and none after To is. Both are ends of records.
	From, To continuous.LSN

	target *offsite.Target
	window continuous.Window
	chunks []Chunk // without gaps, from the start of the base's first segment
}

// A DamageError means that an object of a window is missing or corrupt, as opposed to unreachable.
type DamageError struct {
	Damage string // see continuous.Window
	Base   bool   // the object is the base backup, so an older one may reach the same time

	// The nearest times that do not need the object. Each is zero if there is none.
	Before, After time.Time
}

// Error implements error.
func (e *DamageError) Error() string { return e.Damage }

// Plan chooses the base backup and the log for a time by the database's clock, and checks that the log has no gap.
func Plan(ctx context.Context, target *offsite.Target, w continuous.Window, at time.Time) (*Recovery, error) {
	base, covered := w.BaseFor(at)
	if !covered {
		return nil, fmt.Errorf("%s does not cover %s", w.ID, at.UTC().Format(time.RFC3339))
	}
	r := &Recovery{Base: base, From: base.End.LSN, target: target, window: w}
	end, err := r.listLog(ctx, at.Add(commitDelay))
	if err != nil {
		return nil, err
	}
	var previous continuous.Mark
	for _, c := range r.chunks {
		switch {
		case r.reaches(c.Mark, at):
			r.To = max(r.To, c.Mark.LSN)
		case c.Mark.Time.After(previous.Time) && c.Mark.Time.Before(at):
			// A mark's position is read after its clock, so only the one before it is certain to precede the time.
			r.From, previous = max(r.From, previous.LSN), c.Mark
		}
	}
	if r.To == 0 {
		return nil, r.damagedLog(len(r.chunks), fmt.Sprintf("the log is missing from %s on, in segment %s", end, w.Server.Segment(end)))
	}
	r.From = min(r.From, r.To) // the clock may have been set back
	return r, nil
}

// reaches reports whether the log up to a mark completes the base backup, and has every commit up to a time.
func (r *Recovery) reaches(mark continuous.Mark, at time.Time) bool {
	return mark.LSN >= r.Base.End.LSN && !mark.Time.Before(at)
}

// start returns where the log begins. PostgreSQL checks the first page of each segment that it reads.
func (r *Recovery) start() continuous.LSN {
	return r.Base.Start - r.Base.Start%continuous.LSN(r.window.Server.SegmentSize)
}

// listLog collects chunks until one reaches a time or the next is missing, and returns where they end.
func (r *Recovery) listLog(ctx context.Context, until time.Time) (continuous.LSN, error) {
	size := continuous.LSN(r.window.Server.SegmentSize)
	for end := r.start(); ; {
		var segments [parallelLists][]Chunk
		var lists errgroup.Group
		for i := range segments {
			lists.Go(func() (err error) {
				segments[i], err = Chunks(ctx, r.target, r.window, end+continuous.LSN(i)*size)
				return err
			})
		}
		if err := lists.Wait(); err != nil {
			return end, err
		}
		complete := end + parallelLists*size
		for _, c := range slices.Concat(segments[:]...) {
			if c.Start > end {
				return end, nil
			}
			r.chunks, end = append(r.chunks, c), max(end, c.End)
			if r.reaches(c.Mark, until) {
				return end, nil
			}
		}
		if end < complete {
			return end, nil
		}
	}
}

// damagedLog returns the error for a log of which only the first chunks can be read.
func (r *Recovery) damagedLog(intact int, damage string) *DamageError {
	e := r.damaged(damage)
	for _, c := range r.chunks[:intact] {
		if r.reaches(c.Mark, r.Base.End.Time.Add(commitDelay)) {
			e.Before = c.Mark.Time.Add(-commitDelay)
		}
	}
	return e
}

// damaged returns an error whose times are those of the neighboring base backups.
func (r *Recovery) damaged(damage string) *DamageError {
	e := &DamageError{Damage: damage}
	for _, base := range r.window.Bases {
		if base.Start < r.Base.Start {
			e.Before = base.End.Time
		} else if _, usable := r.window.BaseFor(base.End.Time); usable && base.Start > r.Base.Start && e.After.IsZero() {
			e.After = base.End.Time
		}
	}
	return e
}
