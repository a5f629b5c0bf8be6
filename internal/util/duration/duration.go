// Package duration parses durations as Compose does: in the syntax of time.ParseDuration, with the
// additional units d (24 hours) and w (7 days). It does not format them.
package duration

import (
	"fmt"
	"strconv"
	"time"

	"github.com/xhit/go-str2duration/v2"
)

// Parse parses a duration such as 90d or 1h30m, and rejects one below the minimum.
func Parse(text string, minimum time.Duration) (time.Duration, error) {
	d, err := str2duration.ParseDuration(text)
	if err != nil || d < minimum {
		return 0, fmt.Errorf("invalid duration %.40q: use a value such as 90d or 12h", text)
	}
	return d, nil
}

// ParseTimeout is like Parse, but also accepts a number of seconds, as reverse proxies do. Elsewhere
// a unit is required, because "ttl: 3" may as well mean days.
func ParseTimeout(text string, minimum time.Duration) (time.Duration, error) {
	if _, err := strconv.Atoi(text); err == nil {
		text += "s"
	}
	return Parse(text, minimum)
}
