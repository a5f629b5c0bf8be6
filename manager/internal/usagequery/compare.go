package usagequery

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/control"
	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

// ComparedTime is the most that a comparison covers on each side of a change. A day evens out daily patterns.
const ComparedTime = 24 * time.Hour

// With less than this, a metric is unknown.
const (
	minObserved = 10 * time.Second // one sample, or changes in quick succession could not be told apart
	minRequests = 20
)

// A metric differs if it has grown by both a factor and an amount, which keeps noise and trifles out.
type metric struct {
	name           string
	factor, amount float64
	value          func(part) (value float64, known bool)
}

var (
	memory = metric{chart.Memory, 1.25, 8 << 20, func(p part) (float64, bool) {
		return float64(*cmp.Or(p.point().Memory, new(int64))), p.hasContainers()
	}}
	replicaPeak = metric{"", 1.25, 8 << 20, func(p part) (float64, bool) { return float64(p.point().ReplicaPeak), p.hasContainers() }}
	latency     = metric{chart.Latency, 1.5, 0.05, func(p part) (float64, bool) { return p.point().Latency, p.hasLatency() }}
	latencyMean = metric{chart.LatencyMean, 1.5, 0.02, func(p part) (float64, bool) { return p.point().LatencyMean, p.hasLatency() }}
	errorShare  = metric{chart.Errors, 2, 0.01, func(p part) (float64, bool) {
		return float64(p.Totals[usage.Errors]) / float64(max(p.Totals[usage.Requests], 1)), p.Totals[usage.Requests] >= minRequests
	}}
)

func (p part) point() usage.ServicePoint { return p.ServicePoint(time.Time{}, p.covered) }

func (p part) hasContainers() bool {
	return min(p.Totals[usage.Observed], p.covered) >= minObserved.Milliseconds()
}

func (p part) hasLatency() bool { return p.timed() >= minRequests }

// timed returns how many requests have a duration. WebSockets have none.
func (p part) timed() (timed int64) {
	for _, count := range p.Totals[usage.Durations:] {
		timed += count
	}
	return timed
}

// requestMean returns the mean of what a metric measures in each request, and the variance of that mean.
func (m metric) requestMean(p part) (mean, variance float64) {
	if m.name == chart.Errors {
		mean, _ = m.value(p)
		return mean, mean * (1 - mean) / float64(p.Totals[usage.Requests])
	}
	var sum, squares, lower float64 // of the middles of the buckets
	for i, count := range p.Totals[usage.Durations:] {
		upper := usage.Bounds[min(i, len(usage.Bounds)-1)].Seconds()
		middle := (lower + upper) / 2
		sum, squares, lower = sum+float64(count)*middle, squares+float64(count)*middle*middle, upper
	}
	mean = p.point().LatencyMean
	return mean, mean * mean * max(squares/(sum*sum)-1/float64(p.timed()), 0) // scaled to the exact mean
}

// standsOut reports whether the requests of worse are more than z standard errors worse (Welch's test).
// Against flawless requests, that takes about z² slow or failed ones.
func (m metric) standsOut(worse, better part, z float64) bool {
	high, highVariance := m.requestMean(worse)
	low, lowVariance := m.requestMean(better)
	return high-low > z*math.Sqrt(highVariance+lowVariance)
}

func (m metric) exceeds(value, base float64) bool {
	return value > base*m.factor && value > base+m.amount
}

func (m metric) compare(before, after part) chart.ComparedMetric {
	c := chart.ComparedMetric{Verdict: chart.Unknown}
	if value, known := m.value(before); known {
		c.Before = &value
	}
	if value, known := m.value(after); known {
		c.After = &value
	}
	switch {
	case c.Before == nil || c.After == nil:
	case m.exceeds(*c.After, *c.Before):
		c.Verdict = m.confirm(chart.Higher, after, before)
	case m.exceeds(*c.Before, *c.After):
		c.Verdict = m.confirm(chart.Lower, before, after)
	default:
		c.Verdict = chart.Similar
	}
	return c
}

// confirm returns the verdict on a metric that differs, unless chance or the buckets of durations explain that.
func (m metric) confirm(verdict string, worse, better part) string {
	const (
		minZ          = 1.7 // three failed requests, but not two
		bucketFactor  = 2.6 // a percentile that just crosses a bound can seem to grow by almost this much
		minMeanFactor = 1.25
	)
	switch w, b := worse.point(), better.point(); {
	case m.name == chart.Memory || m.name == replicaPeak.name:
	case m.name == chart.Latency && w.Latency < bucketFactor*b.Latency && w.LatencyMean < minMeanFactor*b.LatencyMean:
		return chart.Similar
	case !m.standsOut(worse, better, minZ):
		return chart.Unknown
	}
	return verdict
}

// periods returns the times within a range in which no change was in progress: one before each change, and one
// after the last. Some may be empty.
func periods(changes []change, within usage.Window) []usage.Window {
	windows, since := make([]usage.Window, 0, len(changes)+1), within.Since
	for _, c := range changes {
		windows = append(windows, usage.Window{Since: since, Until: clamp(c.At, since, within.Until)})
		since = clamp(cmp.Or(c.ended, within.Until), since, within.Until)
	}
	return append(windows, usage.Window{Since: since, Until: within.Until})
}

// Compare compares the time before one entry of a stack's history with the time after it.
func (c Cluster) Compare(ctx context.Context, stack Stack, entry control.HistoryEntry, now time.Time) *chart.UsageComparison {
	subject, changes := changeOf(entry), stack.changes()
	out := &chart.UsageComparison{Change: subject.UsageMarker, Services: []chart.ServiceComparison{}, Unavailable: []chart.UnavailableNode{}}
	out.Before, out.After = usage.Window{Since: subject.At, Until: subject.At}, usage.Window{Since: subject.At, Until: subject.At}
	i := slices.IndexFunc(changes, func(other change) bool { return other.Change == subject.Change })
	if i < 0 { // it has reached no container
		return out
	}
	end := clamp(now, subject.At, cmp.Or(subject.ended, subject.At).Add(ComparedTime))
	windows := periods(changes, usage.Window{Since: subject.At.Add(-ComparedTime), Until: end})[i : i+2]
	services, unavailable := c.readStack(ctx, stack, windows)
	out.Before, out.After, out.Unavailable = windows[0], windows[1], unavailable
	if stack.content != nil {
		for _, current := range stack.content.Services {
			services[current.Name] = cmp.Or(services[current.Name], new(service))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		before, after := services[name].overTime(0), services[name].overTime(1)
		out.Services = append(out.Services, chart.ServiceComparison{
			Service: name, Memory: memory.compare(before, after), ReplicaPeak: replicaPeak.compare(before, after),
			Latency: latency.compare(before, after), LatencyMean: latencyMean.compare(before, after),
			Errors: errorShare.compare(before, after),
		})
	}
	return out
}
