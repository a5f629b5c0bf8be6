package pressure

import (
	"math"
	"slices"
	"time"
)

// horizons are the values of a forecast. One that looks further ahead needs a longer trend.
var horizons = []struct{ within, trend time.Duration }{
	{15 * time.Minute, 2 * time.Minute},
	{time.Hour, 8 * time.Minute},
	{6 * time.Hour, 40 * time.Minute},
	{24 * time.Hour, 4 * time.Hour},
}

const (
	// segments is the number of parts of a trend. The slowest part counts, so that one burst of
	// writes, such as an image pull, is not a trend.
	segments = 4

	// A forecast stays until it has been wrong by a factor of two for holdTime.
	holdTime = 2 * time.Minute
)

// forecast estimates when a disk will be full.
type forecast struct {
	history   []freeSpace // oldest first
	within    time.Duration
	confirmed time.Time // when within last held
}

type freeSpace struct {
	at    time.Time
	bytes int64
}

// observe returns the shortest horizon within which the disk will be full, or 0.
func (f *forecast) observe(now time.Time, free int64) time.Duration {
	f.history = append(f.history, freeSpace{now, free})
	f.history = f.history[max(f.indexAt(now.Add(-horizons[len(horizons)-1].trend)), 0):]
	for _, h := range horizons {
		growth := f.rate(now, h.trend) * h.within.Seconds()
		if h.within == f.within {
			growth *= 2
		}
		if growth > float64(free) {
			f.within, f.confirmed = h.within, now
			return f.within
		}
		if h.within == f.within && now.Sub(f.confirmed) < holdTime {
			return f.within
		}
	}
	f.within = 0
	return 0
}

// rate returns the bytes per second that were used up in the slowest segment of a trend. It is 0 if the
// history is too short.
func (f *forecast) rate(now time.Time, trend time.Duration) float64 {
	slowest, end := math.Inf(1), f.history[len(f.history)-1]
	for i := range time.Duration(segments) {
		at := f.indexAt(now.Add(-trend * (i + 1) / segments))
		if at < 0 || f.history[at].at.Equal(end.at) {
			return 0
		}
		start := f.history[at]
		slowest, end = min(slowest, float64(start.bytes-end.bytes)/end.at.Sub(start.at).Seconds()), start
	}
	return slowest
}

// indexAt returns the last sample that is not after t, or -1.
func (f *forecast) indexAt(t time.Time) int {
	i, found := slices.BinarySearchFunc(f.history, t, func(s freeSpace, t time.Time) int { return s.at.Compare(t) })
	if found {
		return i
	}
	return i - 1
}
