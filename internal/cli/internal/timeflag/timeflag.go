// Package timeflag parses the values of flags that take a point in time.
package timeflag

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/gitswarm/gitswarm/internal/util/duration"
)

// ParseRange parses --since and --until. Times without a zone are in the location of now. An empty
// value gives the zero time.
func ParseRange(sinceText, untilText string, now time.Time) (since, until time.Time, err error) {
	if since, err = Parse("--since", sinceText, time.Time{}, now); err != nil {
		return since, until, err
	}
	until, err = Parse("--until", untilText, since, now)
	return since, until, err
}

// Parse parses a duration before now, or a time. A time of day is the most recent one, unless only
// the next one is after start: at 14:30, "14:00" to "15:00" is today.
func Parse(flag, text string, start, now time.Time) (time.Time, error) {
	switch text {
	case "":
		return time.Time{}, nil
	case "now":
		return now, nil
	}
	if ago, err := duration.Parse(strings.TrimSuffix(text, " ago"), 0); err == nil {
		return now.Add(-ago), nil
	}
	if at, ok := parseDate(text, now); ok {
		return at, nil
	}
	if today, ok := parseDate("today "+text, now); ok {
		today, _ = parseDate("today "+text, now.In(today.Location())) // the date may differ in that zone
		if yesterday := today.AddDate(0, 0, -1); today.After(now) && !yesterday.Before(start) {
			return yesterday, nil
		}
		return today, nil
	}
	return time.Time{}, fmt.Errorf(`invalid %s %.40q: use a duration such as 10m or 1d, or a time such as yesterday, 15:04, "2026-01-31 15:04" or 2026-01-31T15:04:05Z`, flag, text)
}

// parseDate parses a date with an optional time and zone, a backup's ID, or a Unix timestamp.
func parseDate(text string, now time.Time) (time.Time, bool) {
	// A smaller number is more likely a duration without its unit, and a larger one milliseconds.
	if seconds, err := strconv.ParseFloat(text, 64); err == nil && seconds >= 1e9 && seconds < 1e10 {
		return time.UnixMicro(int64(seconds * 1e6)), true
	}
	if at, err := time.Parse("20060102-150405", text); err == nil {
		return at, true
	}
	text = strings.NewReplacer("today", now.Format(time.DateOnly), "yesterday", now.AddDate(0, 0, -1).Format(time.DateOnly)).Replace(text)
	for _, date := range []string{"2006-01-02T", "2006-01-02 ", "Mon 2006-01-02 "} {
		for _, clock := range []string{time.TimeOnly, "15:04"} {
			for _, zone := range []string{"", "Z07:00", " Z07:00", "Z0700", " Z0700", " MST"} {
				at, err := time.ParseInLocation(date+clock+zone, text, now.Location())
				// Go gives the abbreviation of any other zone an offset of zero.
				if err == nil && (zone != " MST" || at.Location() == time.UTC || at.Location() == now.Location()) {
					return at, true
				}
			}
		}
	}
	at, err := time.ParseInLocation(time.DateOnly, text, now.Location())
	return at, err == nil
}
