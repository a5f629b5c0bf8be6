package usagequery

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

// steps lacks 5 minutes, with which a chart would read nearly all of a node's fine files.
var steps = []time.Duration{
	usage.Interval, 30 * time.Second, time.Minute, 2 * time.Minute,
	usage.CoarseStep, 20 * time.Minute, 30 * time.Minute, time.Hour, 2 * time.Hour, 3 * time.Hour, 6 * time.Hour,
}

// Steps divides a time range into windows of equal length, as finely as the nodes' archives allow. It widens
// the range to whole windows, and leaves out the future and what has expired. There is at least one window.
func Steps(since, until, now time.Time) []usage.Window {
	oldest := now.Add(-usage.Retention)
	until = clamp(cmp.Or(until, now), oldest, now)
	since = clamp(since, oldest, until)
	for i := 0; ; i++ {
		step := steps[i]
		first := since.Truncate(step).UTC()
		count := max(int((until.Sub(first)+step-1)/step), 1)
		if count > usage.MaxWindows || step < usage.CoarseStep && now.Sub(since) > usage.FineRetention {
			continue
		}
		windows := make([]usage.Window, count)
		for n := range windows {
			windows[n] = usage.Window{Since: first.Add(time.Duration(n) * step), Until: first.Add(time.Duration(n+1) * step)}
		}
		return windows
	}
}

func clamp(t, earliest, latest time.Time) time.Time {
	switch {
	case t.Before(earliest):
		return earliest
	case t.After(latest):
		return latest
	}
	return t
}

func whole(windows []usage.Window) usage.Window {
	return usage.Window{Since: windows[0].Since, Until: windows[len(windows)-1].Until}
}

// maxMarkers bounds the markers of each kind. The newest remain.
const maxMarkers = 1000

// present returns the points of the services that have any, and the range with their totals and markers.
func present(
	services map[string]*service, windows []usage.Window, unavailable []chart.UnavailableNode,
) (map[string][]usage.ServicePoint, *chart.UsageRange) {
	all := whole(windows)
	series, r := map[string][]usage.ServicePoint{}, &chart.UsageRange{
		Since: all.Since, Until: all.Until, Step: int(windows[0].Until.Sub(windows[0].Since) / time.Second),
		Totals: map[string]usage.ServicePoint{}, Markers: []chart.UsageMarker{}, Unavailable: unavailable,
	}
	var restarts, kills []chart.UsageMarker
	mark := func(name string, p part) {
		if count := p.Totals[usage.Restarts]; count > 0 {
			restarts = append(restarts, chart.UsageMarker{At: p.Time(usage.RestartAt), Kind: chart.Restart, Service: name, Count: count})
		}
		if count := p.Totals[usage.OOMKills]; count > 0 {
			kills = append(kills, chart.UsageMarker{At: p.Time(usage.OOMAt), Kind: chart.OOMKill, Service: name, Count: count})
		}
	}
	for _, name := range slices.Sorted(maps.Keys(services)) {
		s := services[name]
		total, peaks := acrossNodes(s.total), usage.Totals{}
		for i, window := range windows {
			if len(s.windows[i]) > 0 {
				p := acrossNodes(s.windows[i])
				series[name] = append(series[name], p.ServicePoint(window.Since, p.covered))
				peaks.Add(p.Totals)
				if p.Totals[usage.Observed] > 0 { // the newest limit, because a higher one that is gone would mislead
					total.Totals[usage.MemoryLimit] = p.Totals[usage.MemoryLimit]
				}
				mark(name, p)
			}
		}
		if len(series[name]) == 0 {
			mark(name, total)
		} else {
			for _, field := range levels { // the windows tell better which replicas ran at the same time
				total.Totals[field] = peaks[field]
			}
		}
		r.Totals[name] = total.ServicePoint(all.Since, total.covered)
	}
	addMarkers(r, kills)
	addMarkers(r, restarts)
	return series, r
}

func addMarkers(r *chart.UsageRange, markers []chart.UsageMarker) {
	byTime := func(a, b chart.UsageMarker) int { return a.At.Compare(b.At) }
	slices.SortStableFunc(markers, byTime)
	r.Markers = append(r.Markers, markers[max(len(markers)-maxMarkers, 0):]...)
	slices.SortStableFunc(r.Markers, byTime)
}
