package timeflag

import (
	"testing"
	"time"
)

func TestTimeRangesAreDurationsOrLocalTimes(t *testing.T) {
	now := time.Date(2026, 3, 1, 14, 30, 0, 0, time.FixedZone("EET", 2*3600))
	for _, tt := range []struct{ since, until, want string }{
		{"1d", "90m", "02-28 12:30:00 03-01 11:00:00"},
		{"14:00", "15:00", "03-01 12:00:00 03-01 13:00:00"},
		{"23:00", "1:00:30", "02-28 21:00:00 02-28 23:00:30"},
		{"15:00", "16:00", "02-28 13:00:00 02-28 14:00:00"},
		{"2026-02-10", "2026-02-10 08:15", "02-09 22:00:00 02-10 06:15:00"},
		{"2026-02-10T08:15:01", "2026-02-10T08:15:02.5Z", "02-10 06:15:01 02-10 08:15:02"},
		{"2026-02-10 08:15:00-05:00", "0s", "02-10 13:15:00 03-01 12:30:00"},
		{"yesterday", "today", "02-27 22:00:00 02-28 22:00:00"},
		{"yesterday 9:30", "now", "02-28 07:30:00 03-01 12:30:00"},
		{"1d12h", "4m ago", "02-28 00:30:00 03-01 12:26:00"},
		{"20260210-031500", "1772368200", "02-10 03:15:00 03-01 12:30:00"},
		{"2026-02-10 08:15 UTC", "Tue 2026-02-10 08:15 -07:00", "02-10 08:15:00 02-10 15:15:00"},
		{"13:00 UTC", "2026-03-01 08:15:00.250 EET", "02-28 13:00:00 03-01 06:15:00"},
	} {
		since, until, err := ParseRange(tt.since, tt.until, now)
		const layout = "01-02 15:04:05"
		if got := since.UTC().Format(layout) + " " + until.UTC().Format(layout); err != nil || got != tt.want {
			t.Errorf("%q to %q: got %s UTC, %v; want %s", tt.since, tt.until, got, err, tt.want)
		}
	}
	for _, text := range []string{"25:00", "-1h", "2026-02-30", "12", "20260210", "2026-02-10 08:15 PST", " "} {
		if _, _, err := ParseRange("", text, now); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
