package usagequery

import (
	"context"
	"maps"
	"math"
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
		for _, m := range []metric{memory, latencyMean, latency, errorShare} {
			services[name].findRegressions(name, m, changes[from:])
		}
	}
	c.narrowSuspects(ctx, stack, changes[from:], services, within.Until)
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
	base, history := -1, memoryHistory{}
	var usual baseline
	for period := range len(changes) + 1 {
		now := s.overTime(2*period, 2*period+1)
		if _, known := m.value(now); !known {
			continue
		}
		if base >= 0 {
			last := s.overTime(2*base, 2*base+1)
			c := m.compare(last, now)
			found, worse := chart.UsageRegression{Service: name, Metric: m.name, Before: *c.Before, After: *c.After}, false
			if m.name == chart.Memory {
				found.After, worse = history.judge(s.trendOf(base), s.trendOf(period))
			} else if m.exceeds(*c.After, *c.Before) {
				worse = s.confirmRise(m, usual.all, last, period)
			}
			if base < period-1 {
				found.Earliest = changes[base].Change
			}
			// A higher mean only adds something if too few requests are slow to move the percentile.
			blamed := &changes[period-1].Regressions
			isSame := func(r chart.UsageRegression) bool {
				return m.name == chart.Latency && r.Service == name && r.Metric == chart.LatencyMean
			}
			if worse || slices.ContainsFunc(*blamed, isSame) {
				usual = baseline{}
			}
			if worse {
				*blamed = append(slices.DeleteFunc(*blamed, isSame), found)
			}
		}
		if base = period; m.name != chart.Memory {
			usual.add(m, now)
		}
	}
}

// Many changes are examined at once, so blaming one takes more evidence than a single comparison.
const (
	blameZ          = 2.5
	evidencePeriods = 4
	recoveryZ       = 3.5
)

// baseline holds the requests of all periods since latency or errors last changed.
type baseline struct {
	all    part
	better part // its newest periods, as long as each was better than the others
}

// add extends the baseline, which starts anew once a recovery is more than chance.
func (b *baseline) add(m metric, now part) {
	b.all = b.all.plus(now)
	usual, variance := m.requestMean(b.all)
	if current, _ := m.requestMean(now); current >= usual {
		b.better = part{}
		return
	}
	b.better = b.better.plus(now)
	recent, _ := m.requestMean(b.better)
	variance *= float64(b.all.Totals[usage.Requests]) / float64(b.better.Totals[usage.Requests])
	if m.exceeds(usual, recent) && usual-recent > recoveryZ*math.Sqrt(variance) {
		*b = baseline{all: b.better}
	}
}

// confirmRise reports whether the rise of latency or errors from the last period is more than chance. If the
// period has too few requests to tell, the following ones count too, for as long as the rise lasts.
func (s *service) confirmRise(m metric, usual, last part, period int) bool {
	before, _ := m.value(last)
	var since part
	for n := period; n < period+evidencePeriods; n++ {
		next := s.overTime(2*n, 2*n+1)
		if value, known := m.value(next); known && !m.exceeds(value, before) {
			break
		}
		since = since.plus(next)
		higher := m.compare(last, since).Verdict == chart.Higher && m.compare(usual, since).Verdict == chart.Higher
		if higher && m.standsOut(since, usual, blameZ) {
			return true
		}
	}
	return false
}

// trend is the course of a service's memory in one period.
type trend struct {
	level  float64 // bytes in its second half
	at     float64 // the middle of that half, in Unix seconds
	growth float64 // bytes since its first half
	rate   float64 // bytes per second
	brief  bool    // the period is too short to show growth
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
		t.brief = true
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

// memoryHistory remembers an earlier rise of a service's memory while its periods are judged in order.
type memoryHistory struct {
	normal float64 // the level before that rise; 0 if there was none, or the memory has returned to it
	rate   float64 // the fastest growth since then
}

// judge reports whether the memory got worse from one period to the next. After a rise, the service may leak,
// which a brief period cannot show. Its level then says more about the age of the containers than about a change.
func (h *memoryHistory) judge(last, next trend) (level float64, worse bool) {
	risen := h.normal > 0
	if risen {
		h.rate = max(h.rate, last.rate)
		last.rate = h.rate
	}
	level, worse = last.isBrokenBy(next)
	steady := !worse && next.growth < memory.amount/2
	backToNormal := !next.brief && !memory.exceeds(level, h.normal)
	switch {
	case risen && backToNormal && steady:
		*h = memoryHistory{}
	case risen && last.brief:
		return level, false
	case worse && !risen:
		h.normal = last.level
	}
	return level, worse
}
