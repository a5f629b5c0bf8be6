package cron

import (
	"time"

	"github.com/robfig/cron/v3"
)

// allHours is the bit mask of an hour field that matches every hour.
const allHours = 1<<24 - 1

// maxTransitions is an upper bound on how often any time zone changes its UTC offset within the
// five-year search range.
const maxTransitions = 100

// nextInZone returns the next activation after the given time, in that time's zone. It returns the
// zero time if there is none within five years. To handle daylight saving time (DST), it searches
// one period of constant UTC offset at a time.
func nextInZone(schedule *cron.SpecSchedule, after time.Time) time.Time {
	fixedHours := schedule.Hour&allHours != allHours
	start, end := after.ZoneBounds()
	from := wallClock(after)
	for range maxTransitions {
		if fixedHours && !start.IsZero() {
			from = later(from, wallClockBefore(start))
		}
		next := schedule.Next(from)
		if next.IsZero() {
			return next
		}
		_, offset := after.Zone()
		if at := next.Add(-time.Duration(offset) * time.Second); end.IsZero() || at.Before(end) {
			return at.In(after.Location())
		}
		if fixedHours && next.Before(wallClock(end)) { // next falls in the gap that the transition skips
			return end
		}
		after, from = end, wallClock(end).Add(-time.Second)
		start, end = after.ZoneBounds()
	}
	return time.Time{}
}

// wallClock returns the UTC time that has the same date and clock reading as t. UTC has no DST
// transitions.
func wallClock(t time.Time) time.Time {
	_, offset := t.Zone()
	return t.UTC().Add(time.Duration(offset) * time.Second)
}

// wallClockBefore returns the local time one second before the given DST transition. A search that
// starts there skips the local times that repeat when clocks go back.
func wallClockBefore(start time.Time) time.Time {
	return wallClock(start.Add(-time.Second))
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
