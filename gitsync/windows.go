package gitsync

import (
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/gitswarm/gitswarm/internal/util/cron"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	maxWindows = 32
	everyDay   = 1<<7 - 1
	endOfDay   = 24 * 60
)

// windows parses the deployment windows of an environment.
func (r *listingParser) windows(node *yaml.Node) (windows []swarm.Window) {
	r.oneOrMore(node, "windows", func(item *yaml.Node) { windows = append(windows, r.window(item)) })
	if len(windows) == 0 || len(windows) > maxWindows {
		r.reject(node.Line, "windows", "windows must have 1 to %d entries: remove the key to deploy at any time", maxWindows)
	}
	return windows
}

func (r *listingParser) window(node *yaml.Node) swarm.Window {
	w, before := swarm.Window{Days: everyDay, To: endOfDay}, len(r.findings)
	r.mapping(node, "window", map[string]func(*yaml.Node){
		"days": func(node *yaml.Node) { w.Days = r.days(node) },
		"from": func(node *yaml.Node) { w.From = r.timeOfDay(node, "from") },
		"to":   func(node *yaml.Node) { w.To = r.timeOfDay(node, "to") },
		"time_zone": func(node *yaml.Node) {
			w.Zone = r.scalar(node, "time_zone")
			if err := cron.Validate("* * * * *", w.Zone); err != nil {
				r.reject(node.Line, "time_zone", "%s", plain(err.Error(), 200))
			}
		},
	})
	switch {
	case len(r.findings) > before:
	case w.Days == 0:
		r.reject(node.Line, "days", "days is empty: list at least one day, or omit it for every day")
	case w.From == endOfDay:
		r.reject(node.Line, "from", "a window cannot open at 24:00: use 00:00 on the next day")
	case w.From == w.To:
		r.reject(node.Line, "to", "from and to are equal: omit both for the whole day")
	}
	return w
}

// timeOfDay parses HH:MM into minutes after midnight.
func (r *listingParser) timeOfDay(node *yaml.Node, field string) int {
	text := r.scalar(node, field)
	if text == "24:00" {
		return endOfDay
	}
	at, err := time.Parse("15:04", text)
	if err != nil {
		r.reject(node.Line, field, "invalid time %q: use HH:MM on a 24-hour clock, such as \"17:30\"", plain(text, 80))
	}
	return at.Hour()*60 + at.Minute()
}

// days parses weekdays and ranges of them. A range may wrap around, as in fri-mon.
func (r *listingParser) days(node *yaml.Node) (days uint8) {
	r.oneOrMore(node, "days", func(item *yaml.Node) {
		for text := range strings.SplitSeq(r.scalar(item, "days"), ",") {
			from, to, isRange := strings.Cut(text, "-")
			if !isRange {
				to = from
			}
			first, last := weekday(from), weekday(to)
			if first < 0 || last < 0 {
				r.reject(item.Line, "days", "invalid day %q: use a name such as mon, or a range such as mon-fri", plain(text, 80))
				return
			}
			for i := range (last-first+7)%7 + 1 {
				days |= 1 << ((first + i) % 7)
			}
		}
	})
	return days
}

// weekday returns the day whose English name starts with text, or -1.
func weekday(text string) time.Weekday {
	text = strings.ToLower(strings.TrimSpace(text))
	for day := time.Sunday; day <= time.Saturday; day++ {
		if len(text) >= 3 && strings.HasPrefix(strings.ToLower(day.String()), text) {
			return day
		}
	}
	return -1
}
