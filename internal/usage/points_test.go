package usage

import (
	"math"
	"slices"
	"testing"
	"time"
)

func TestLatencyOfFewRequestsDoesNotExceedTheSlowest(t *testing.T) {
	const ms = time.Millisecond
	for _, tt := range []struct {
		durations []time.Duration
		want      float64
	}{
		{nil, 0},
		{[]time.Duration{1300 * ms}, 1.3},
		{[]time.Duration{ms / 2, 6500 * ms}, 6.5},
		{slices.Repeat([]time.Duration{75 * ms}, 100), 0.0975}, // many requests keep the bucket's estimate
	} {
		var totals Totals
		for _, d := range tt.durations {
			bucket, _ := slices.BinarySearch(Bounds[:], d)
			totals[Durations+bucket]++
			totals[Duration] += d.Microseconds()
		}
		if got := totals.ServicePoint(start, 15_000).Latency; math.Abs(got-tt.want) > 0.001 {
			t.Errorf("%d requests: 95th percentile %v, want %v", len(tt.durations), got, tt.want)
		}
	}
}
