// Package cron parses cron schedules such as "15 3 * * *" and computes their next activation. It
// does not run jobs, keep state or read the clock.
//
// When daylight saving time begins, the clock skips an hour. A job scheduled in that hour fires at
// the transition. When daylight saving time ends, an hour repeats, and a job scheduled in that hour
// fires only once. The exception is a schedule that matches every hour, which fires in both
// occurrences.
package cron

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	_ "time/tzdata" // for hosts without a time zone database

	"github.com/robfig/cron/v3"
)

// minInterval is the shortest allowed @every interval. It matches the resolution of a cron
// expression.
const minInterval = time.Minute

// Next returns the first activation of a schedule after the given time.
//
// A schedule has five fields: minute, hour, day of month, month and day of week. It can also be
// @hourly, @daily, @weekly, @monthly, @yearly or an interval such as "@every 90m". An interval is
// measured from the given time.
//
// The time zone is an IANA name such as Europe/Berlin, or empty for UTC.
func Next(line, zone string, after time.Time) (time.Time, error) {
	schedule, err := parse(line)
	if err != nil {
		return time.Time{}, err
	}
	loc, err := location(zone)
	if err != nil {
		return time.Time{}, err
	}

	next := time.Time{}
	switch schedule := schedule.(type) {
	case cron.ConstantDelaySchedule:
		next = schedule.Next(after.In(loc))
	case *cron.SpecSchedule:
		next = nextInZone(schedule, after.In(loc))
	}
	if next.IsZero() {
		return time.Time{}, fmt.Errorf("schedule %q matches no date in the next five years", line)
	}
	return next, nil
}

// NextBehind returns a variant of Next that takes and returns cluster time. The argument is how far
// cluster time lags the wall clock (see store.Store.Behind).
//
// Cluster time never goes backwards. If a manager's clock was once set too far forward, cluster
// time stays ahead and the lag is negative. The returned function corrects for this, so that jobs
// still run at the right wall-clock time. The correction is rounded to minutes so that all managers
// agree on it. A positive lag is ignored, because cluster time catches up automatically.
func NextBehind(behind time.Duration) func(line, zone string, after time.Time) (time.Time, error) {
	ahead := max(-behind, 0).Round(time.Minute)
	return func(line, zone string, after time.Time) (time.Time, error) {
		next, err := Next(line, zone, after.Add(-ahead))
		if err != nil {
			return time.Time{}, err
		}
		return next.Add(ahead), nil
	}
}

// Validate validates a schedule and its time zone.
func Validate(line, zone string) error {
	_, err := Next(line, zone, time.Date(2024, 1, 1, 0, 0, 0, 0, time.UTC))
	return err
}

func location(zone string) (*time.Location, error) {
	if zone == "Local" {
		return nil, errors.New(`time zone "Local" can differ between nodes; use a name such as Europe/Berlin`)
	}
	loc, err := time.LoadLocation(zone)
	if err != nil {
		return nil, fmt.Errorf("unknown time zone %q; use a name such as Europe/Berlin", zone)
	}
	return loc, nil
}

func parse(line string) (cron.Schedule, error) {
	const syntaxHint = `use the format "minute hour day-of-month month day-of-week", such as "15 3 * * *"`
	if strings.Contains(line, "TZ=") {
		return nil, fmt.Errorf("schedule %q: TZ= is not supported; set time_zone instead", line)
	}
	schedule, err := cron.ParseStandard(expandWeekdays(line))
	if err != nil {
		return nil, fmt.Errorf("schedule %q: %w; %s", line, err, syntaxHint)
	}
	switch schedule := schedule.(type) {
	case cron.ConstantDelaySchedule:
		if schedule.Delay < minInterval {
			return nil, fmt.Errorf("schedule %q: the interval must be at least one minute", line)
		}
	case *cron.SpecSchedule:
		for _, field := range []uint64{schedule.Minute, schedule.Hour, schedule.Dom, schedule.Month, schedule.Dow} {
			if field == 0 { // a field such as ","
				return nil, fmt.Errorf("schedule %q has an empty field; %s", line, syntaxHint)
			}
		}
	}
	return schedule, nil
}

// expandWeekdays rewrites the day-of-week field for the cron library, which supports neither 7 for
// Sunday nor ranges that wrap past Saturday, such as SAT-SUN or FRI-MON.
func expandWeekdays(line string) string {
	fields := strings.Fields(line)
	if len(fields) != 5 {
		return line
	}
	items := strings.Split(fields[4], ",")
	for i, item := range items {
		items[i] = expandWeekdayRange(item)
	}
	fields[4] = strings.Join(items, ",")
	return strings.Join(fields, " ")
}

// expandWeekdayRange lists the days of FIRST[-LAST[/STEP]]. Anything else is returned
// unchanged, for the library to parse or reject.
func expandWeekdayRange(item string) string {
	if item == "7" {
		return "0"
	}
	span, stepText, stepped := strings.Cut(item, "/")
	from, to, _ := strings.Cut(span, "-")
	first, last, step := weekday(from), weekday(to), 1
	if stepped {
		step, _ = strconv.Atoi(stepText) // 0 if it is not a number
	}
	if first < 0 || last < 0 || step < 1 {
		return item
	}
	if last < first {
		last += 7
	}
	var days []string
	for day := first; day <= last; day += min(step, 8) {
		days = append(days, strconv.Itoa(day%7))
	}
	return strings.Join(days, ",")
}

// weekday parses a day's name or its number from 0 to 7. It returns -1 for anything else.
func weekday(text string) int {
	if number, err := strconv.Atoi(text); err == nil && 0 <= number && number <= 7 {
		return number
	}
	return slices.Index([]string{"sun", "mon", "tue", "wed", "thu", "fri", "sat"}, strings.ToLower(text))
}
