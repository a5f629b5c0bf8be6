package nodeagent

import (
	"slices"
	"testing"
	"time"
)

func TestClockOffsetIgnoresDelaysAndJitter(t *testing.T) {
	const s = time.Second
	for name, c := range map[string]struct {
		offset func(sent time.Duration) time.Duration // includes the delay
		want   []time.Duration
	}{
		"a small offset": {func(time.Duration) time.Duration { return -3 * s }, []time.Duration{0}},
		"a paused agent": {func(at time.Duration) time.Duration {
			if at > time.Minute {
				return max(3*time.Minute-at, 0)
			}
			return 0
		}, []time.Duration{0}},
		"an offset around the limit": {func(at time.Duration) time.Duration { return 5*s - at/time.Minute%2*s }, []time.Duration{0, 5 * s}},
		"a clock that is behind and then set": {func(at time.Duration) time.Duration {
			if at < 5*time.Minute {
				return -90*s + at%(3*s)/10
			}
			return 0
		}, []time.Duration{0, -90 * s, 0}},
	} {
		var clock clockOffset
		var got []time.Duration
		for at := time.Duration(0); at < 10*time.Minute; at += s {
			sent := time.Unix(1e9, 0).Add(at)
			clock.observe(sent, sent.Add(c.offset(at)))
			clock.observe(time.Time{}, sent)
			got = append(got, clock.get())
		}
		if got = slices.Compact(got); !slices.Equal(got, c.want) {
			t.Errorf("%s: reported %v, want %v", name, got, c.want)
		}
	}
}
