package stack

import (
	"fmt"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/duration"
)

// parseTimeRange parses --since and --until. Times without a zone are in the location of now. An empty
// value gives the zero time.
func parseTimeRange(sinceText, untilText string, now time.Time) (since, until time.Time, err error) {
	if since, err = parseTime("--since", sinceText, time.Time{}, now); err != nil {
		return since, until, err
	}
	until, err = parseTime("--until", untilText, since, now)
	return since, until, err
}

// parseTime parses a duration before now, or a time. A time of day is the most recent one, unless only
// the next one is after start: at 14:30, "14:00" to "15:00" is today.
func parseTime(flag, text string, start, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	if ago, err := duration.Parse(text, 0); err == nil {
		return now.Add(-ago), nil
	}
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04Z07:00", "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if at, err := time.ParseInLocation(layout, strings.Replace(text, " ", "T", 1), now.Location()); err == nil {
			return at, nil
		}
	}
	for _, layout := range []string{time.TimeOnly, "15:04"} {
		clock, err := time.Parse(layout, text)
		if err != nil {
			continue
		}
		on := func(day int) time.Time {
			return time.Date(now.Year(), now.Month(), day, clock.Hour(), clock.Minute(), clock.Second(), clock.Nanosecond(), now.Location())
		}
		if today, yesterday := on(now.Day()), on(now.Day()-1); !today.After(now) || yesterday.Before(start) {
			return today, nil
		}
		return on(now.Day() - 1), nil
	}
	return time.Time{}, fmt.Errorf(`invalid %s %.40q: use a duration such as 10m or 1d, or a time such as 15:04, "2026-01-31 15:04" or 2026-01-31T15:04:05Z`, flag, text)
}
