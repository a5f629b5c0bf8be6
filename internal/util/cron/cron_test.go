package cron

import (
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const berlin = "Europe/Berlin"

func TestNext(t *testing.T) {
	for _, tt := range []struct {
		name, line, zone, after string
		next                    []string
	}{
		{"nightly", "15 3 * * *", berlin, "2026-06-01T03:15:00+02:00", []string{"2026-06-02T03:15:00+02:00", "2026-06-03T03:15:00+02:00"}},
		{"empty zone means UTC", "15 3 * * *", "", "2026-06-01T03:14:59Z", []string{"2026-06-01T03:15:00Z"}},
		{"Sunday is 0 and 7", "0 4 * * 7", "", "2026-06-01T00:00:00Z", []string{"2026-06-07T04:00:00Z"}},
		{"range ending on Sunday", "0 4 * * 6-7", "", "2026-06-01T00:00:00Z", []string{"2026-06-06T04:00:00Z", "2026-06-07T04:00:00Z", "2026-06-13T04:00:00Z"}},
		{"names", "0 4 1 jan *", "", "2026-06-01T00:00:00Z", []string{"2027-01-01T04:00:00Z"}},
		{"descriptor", "@daily", berlin, "2026-06-01T00:00:00Z", []string{"2026-06-02T00:00:00+02:00"}},
		{"interval", "@every 90m", "", "2026-06-01T00:00:00Z", []string{"2026-06-01T01:30:00Z", "2026-06-01T03:00:00Z"}},
		{"skipped time fires at the DST transition", "30 2 * * *", berlin, "2026-03-28T12:00:00+01:00", []string{"2026-03-29T03:00:00+02:00", "2026-03-30T02:30:00+02:00"}},
		{"several skipped times fire once", "0,20,40 2,3 * * *", berlin, "2026-03-28T12:00:00+01:00", []string{"2026-03-29T03:00:00+02:00", "2026-03-29T03:20:00+02:00"}},
		{"repeated time fires on first occurrence", "30 2 * * *", berlin, "2026-10-24T12:00:00+02:00", []string{"2026-10-25T02:30:00+02:00", "2026-10-26T02:30:00+01:00"}},
		{"search starts in the repeated hour", "30 2 * * *", berlin, "2026-10-25T02:10:00+01:00", []string{"2026-10-26T02:30:00+01:00"}},
		{"half-hourly across DST start", "*/30 * * * *", berlin, "2026-03-29T01:30:00+01:00", []string{"2026-03-29T03:00:00+02:00", "2026-03-29T03:30:00+02:00"}},
		{"half-hourly across DST end", "*/30 * * * *", berlin, "2026-10-25T02:30:00+02:00", []string{"2026-10-25T02:00:00+01:00", "2026-10-25T02:30:00+01:00", "2026-10-25T03:00:00+01:00"}},
		{"skipped midnight", "0 0 * * *", "America/Sao_Paulo", "2018-11-03T12:00:00-03:00", []string{"2018-11-04T01:00:00-02:00", "2018-11-05T00:00:00-02:00"}},
		{"leap day", "0 0 29 2 *", "", "2026-01-01T00:00:00Z", []string{"2028-02-29T00:00:00Z"}},
	} {
		t.Run(tt.name, func(t *testing.T) {
			at := parseTime(t, tt.after)
			for _, want := range tt.next {
				next, err := Next(tt.line, tt.zone, at)
				if err != nil || !next.Equal(parseTime(t, want)) {
					t.Fatalf("Next(%s) = %s, %v; want %s", at, next, err, want)
				}
				at = next
			}
		})
	}
}

func TestWeekdayRangesMayIncludeSunday(t *testing.T) {
	for field, want := range map[string]string{
		"SAT-SUN": "Sat Sun", "mon-sun": "Mon Tue Wed Thu Fri Sat Sun", "5-0": "Fri Sat Sun", "Fri-7": "Fri Sat Sun",
		"1-7/2": "Mon Wed Fri Sun", "2-7/2": "Tue Thu Sat", "mon-sun/3": "Mon Thu Sun", "7-7": "Sun", "sun-sun": "Sun",
		"7-2": "Mon Tue Sun", "FRI-MON": "Mon Fri Sat Sun", "wed,sat-sun": "Wed Sat Sun", "0-7": "Mon Tue Wed Thu Fri Sat Sun",
		"*/3": "Wed Sat Sun", "1-5": "Mon Tue Wed Thu Fri", "1-8": "", "1-7/0": "", "sat-": "", "sat-sun/x": "",
	} {
		var days []string
		at, err := Next("0 3 * * "+field, "", parseTime(t, "2026-06-01T00:00:00Z")) // a Monday
		for ; err == nil && at.Day() <= 7; at, err = Next("0 3 * * "+field, "", at) {
			days = append(days, at.Format("Mon"))
		}
		if got := strings.Join(days, " "); got != want {
			t.Errorf("%s runs on %q (%v), want %q", field, got, err, want)
		}
	}
}

func TestCheckRejectsInvalidSchedules(t *testing.T) {
	for _, tt := range []struct{ line, zone, want string }{
		{"", "", "such as"},
		{"15 3 * *", "", "expected exactly 5 fields"},
		{"61 3 * * *", "", "above maximum (59)"},
		{", 3 * * *", "", "empty field"},
		{"0 0 30 2 *", "", "matches no date"},
		{"@every 5s", "", "one minute"},
		{"TZ=", "", "time_zone"},
		{"TZ=Europe/Berlin 0 3 * * *", "", "time_zone"},
		{"0 3 * * *", "Europe/Atlantis", "unknown time zone"},
		{"0 3 * * *", "../../etc/passwd", "unknown time zone"},
		{"0 3 * * *", "Local", "differ between nodes"},
	} {
		if err := Validate(tt.line, tt.zone); err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("Check(%q, %q) = %v", tt.line, tt.zone, err)
		}
	}
}

// Next must return the same activation for every time between two activations, so that a new leader
// reaches the same decision as the previous one.
func TestNextIsStableBetweenActivations(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		line := rapid.SampledFrom([]string{"30 2 * * *", "*/7 * * * *", "0 */2 * * *", "59 1,2,3 * * 0", "0 0 * * *"}).Draw(t, "line")
		zone := rapid.SampledFrom([]string{berlin, "America/Sao_Paulo", "Australia/Lord_Howe", "Africa/Casablanca", ""}).Draw(t, "zone")
		after := time.Unix(rapid.Int64Range(1.5e9, 1.9e9).Draw(t, "after"), 0)

		next, err := Next(line, zone, after)
		if err != nil || !next.After(after) {
			t.Fatalf("Next(%s) = %s, %v; want a later time", after, next, err)
		}
		between := after.Add(time.Duration(rapid.Int64Range(0, int64(next.Sub(after))-1).Draw(t, "between")))
		if again, err := Next(line, zone, between); err != nil || !again.Equal(next) {
			t.Fatalf("Next(%s) = %s, but Next(%s) = %s, %v", after, next, between, again, err)
		}
	})
}

func FuzzNext(f *testing.F) {
	f.Add("15 3 * * *", berlin, int64(1.7e9))
	f.Add("@every 1h", "", int64(0))
	f.Fuzz(func(t *testing.T, line, zone string, after int64) {
		at := time.Unix(after%1e10, 0)
		if next, err := Next(line, zone, at); err == nil && !next.After(at) {
			t.Errorf("Next(%s) = %s, want a later time", at, next)
		}
	})
}

func parseTime(t *testing.T, text string) time.Time {
	t.Helper()
	at, err := time.Parse(time.RFC3339, text)
	if err != nil {
		t.Fatal(err)
	}
	return at
}
