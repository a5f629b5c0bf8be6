package usagequery

import (
	"context"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/usage"
	"github.com/gitswarm/gitswarm/internal/usage/chart"
)

// narrowSuspects moves each regression that several changes share to the first of them with which it shows.
// Those changes had no quiet period between them, so this also uses the samples from during their rollouts.
// The windows of quiet are the halves of the periods around the changes.
func (c Cluster) narrowSuspects(ctx context.Context, stack Stack, changes []change, quiet map[string]*service, until time.Time) {
	isShared := func(r chart.UsageRegression) bool { return r.Earliest != "" }
	if !slices.ContainsFunc(changes, func(c change) bool { return slices.ContainsFunc(c.Regressions, isShared) }) {
		return
	}
	spans := make([]usage.Window, len(changes)) // each ends before the next change can show
	for i, change := range slices.Backward(changes) {
		spans[i] = usage.Window{Since: change.At.Truncate(usage.Interval), Until: until}
		until = spans[i].Since
	}
	services, _ := c.readStack(ctx, stack, spans)
	for last := range changes {
		regressions := changes[last].Regressions
		changes[last].Regressions = nil
		for _, r := range regressions {
			culprit, first := last, slices.IndexFunc(changes, func(c change) bool { return c.Change == r.Earliest })
			if s := services[r.Service]; isShared(r) && s != nil {
				before := quiet[r.Service].overTime(2*first, 2*first+1)
				if first, culprit = s.suspects(spanMetrics[r.Metric], before, first, last); first == culprit {
					r.Earliest = ""
				} else {
					r.Earliest = changes[first].Change
				}
			}
			changes[culprit].Regressions = append(changes[culprit].Regressions, r)
		}
	}
}

// spanMetrics reveal each kind of regression during a rollout, in which old and new replicas add up their memory.
var spanMetrics = map[string]metric{
	chart.Memory: replicaPeak, chart.Latency: latencyMean, chart.LatencyMean: latencyMean, chart.Errors: errorShare,
}

// suspects returns which of the changes from first to last may have made a metric worse than before. The windows
// of s are their spans. A change whose span looks fine remains a suspect, because it may have acted late in it.
func (s *service) suspects(m metric, before part, first, last int) (from, to int) {
	from = first
	for i := first; i <= last; i++ {
		switch m.compare(before, s.overTime(i)).Verdict {
		case chart.Higher:
			return from, i
		case chart.Similar, chart.Lower:
			from = i
		}
	}
	return first, last
}
