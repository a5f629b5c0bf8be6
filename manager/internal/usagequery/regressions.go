package usagequery

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

// maxExamined is how many changes of a range are examined for regressions: each period takes two windows.
const maxExamined = usage.MaxWindows/2 - 1

// changeMarkers returns the changes within a range. The newest ones state what got worse with them.
func (c Cluster) changeMarkers(ctx context.Context, stack Stack, within usage.Window) []chart.UsageMarker {
	changes := slices.DeleteFunc(stack.changes(), func(c change) bool { return !c.At.Before(within.Until) })
	first := slices.IndexFunc(changes, func(c change) bool { return !c.At.Before(within.Since) })
	if first < 0 {
		return nil
	}
	from := max(first, len(changes)-maxExamined)
	var halves []usage.Window
	for _, period := range periods(changes, usage.Window{Since: changes[from].At.Add(-ComparedTime), Until: within.Until})[from:] {
		middle := middleOf(period)
		halves = append(halves, usage.Window{Since: period.Since, Until: middle}, usage.Window{Since: middle, Until: period.Until})
	}
	services, _ := c.readStack(ctx, stack, halves) // the chart's own query reports unavailable nodes
	for _, name := range slices.Sorted(maps.Keys(services)) {
		for _, m := range []metric{memory, latency, latencyMean, errorShare} {
			services[name].findRegressions(name, m, changes[from:])
		}
	}
	var markers []chart.UsageMarker
	for _, c := range changes[first:] {
		markers = append(markers, c.UsageMarker)
	}
	return markers
}

// middleOf returns a time near the middle of a window that splits as few frames as possible.
func middleOf(w usage.Window) time.Time {
	length := w.Until.Sub(w.Since)
	for _, step := range []time.Duration{time.Hour, usage.CoarseStep, usage.Interval} {
		if length >= 2*step {
			return w.Since.Add(length / 2).Round(step)
		}
	}
	return w.Since
}

// findRegressions adds to each change whether a metric got worse with it. The windows of s are the halves of the
// periods around the changes. A period with too little data is skipped, so the changes around it share the blame.
func (s *service) findRegressions(name string, m metric, changes []change) {
	base := -1
	for period := range len(changes) + 1 {
		now := s.overTime(2*period, 2*period+1)
		if _, known := m.value(now); !known {
			continue
		}
		if base >= 0 {
			c := m.compare(s.overTime(2*base, 2*base+1), now)
			found, worse := chart.UsageRegression{Service: name, Metric: m.name, Before: *c.Before, After: *c.After}, c.Verdict == chart.Higher
			switch culprit := changes[period-1]; m.name {
			case chart.Memory:
				found.After, worse = s.trendOf(base).isBrokenBy(s.trendOf(period))
			case chart.LatencyMean: // it only adds something if few requests are slow
				worse = worse && !slices.ContainsFunc(culprit.Regressions, func(r chart.UsageRegression) bool {
					return r.Service == name && r.Metric == chart.Latency
				})
			}
			if base < period-1 {
				found.Earliest = changes[base].Change
			}
			if worse {
				changes[period-1].Regressions = append(changes[period-1].Regressions, found)
			}
		}
		base = period
	}
}

// trend is the course of a service's memory in one period.
type trend struct {
	level  float64 // bytes in its second half
	at     float64 // the middle of that half, in Unix seconds
	growth float64 // bytes since its first half
	rate   float64 // bytes per second
}

func (s *service) trendOf(period int) trend {
	measure := func(p part) (bytes, at float64) {
		bytes, _ = memory.value(p)
		return bytes, float64(p.Totals[usage.First]+p.Totals[usage.Last]) / 2
	}
	var t trend
	early, late := s.overTime(2*period), s.overTime(2*period+1)
	if early.Totals[usage.Observed] == 0 || late.Totals[usage.Observed] == 0 {
		t.level, t.at = measure(s.overTime(2*period, 2*period+1))
		return t
	}
	t.level, t.at = measure(late)
	level, at := measure(early)
	t.growth, t.rate = t.level-level, (t.level-level)/max(t.at-at, 1)
	return t
}

// isBrokenBy reports whether the next period uses more memory than t leads one to expect, or begins to grow.
// A leak is thus attributed to the change that introduced it, and not to every later one.
func (t trend) isBrokenBy(next trend) (level float64, worse bool) {
	const minGrowth, minAcceleration = 0.1, 4
	expected := t.level + max(t.rate, 0)*(next.at-t.at)
	leaks := next.growth > max(minGrowth*next.level, memory.amount/2) && next.rate > minAcceleration*max(t.rate, 0) &&
		next.level > (1+minGrowth)*t.level // otherwise it only warms up after its restart
	return next.level, leaks || memory.exceeds(next.level, expected)
}
