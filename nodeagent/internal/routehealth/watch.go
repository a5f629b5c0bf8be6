package routehealth

import (
	"cmp"
	"time"

	"github.com/gitswarm/gitswarm/nodeagent/internal/outcomes"
	"github.com/gitswarm/gitswarm/swarm"
)

const (
	reportAfter = 15 * time.Second // between the first failure and a later one
	expireAfter = time.Minute      // without a failure
	clearAfter  = 2 * time.Second  // without evidence; bridges the moment after a replica is replaced

	// Visitors' failures must exceed minFailures plus minPercent of the requests. A service that fails 2% of its
	// requests practically never gets there, however few they are.
	minFailures = 6
	minPercent  = 6

	// With fewer recent requests, it would take visitors too long to show an outage, so the root is requested.
	fewRequests = 30

	percentStep     = 10          // a smaller change of the rate is not reported
	percentInterval = time.Minute // between two reports of the rate
)

// watch is the state of a route on which a request has failed.
type watch struct {
	since    time.Time // when the failures began; zero unless there are too many
	evidence time.Time // when there last were too many
	reported bool

	percent   int
	percentAt time.Time

	root       swarm.RootResponse // zero unless it fails
	requested  time.Time          // when root was last checked
	requesting bool
	confirm    bool // there are too few requests to judge by, so the root must be requested
}

// update applies the proxy's latest summary, and reports whether the route must still be watched.
func (w *watch) update(summary outcomes.Summary, now time.Time) bool {
	counts := summary.Counts
	margin := minFailures
	if w.reported {
		margin = 0
	}
	excess := 100*(counts.Failed-summary.Repeated-margin) - minPercent*counts.Requests
	visitorsFail := excess > 0 && now.Sub(summary.LastFailure) < expireAfter
	mayHang := now.Sub(summary.LastAbandoned) < maxRootDelay
	w.confirm = (counts.Requests < fewRequests || mayHang) && w.requested.IsZero()

	first, last := summary.FirstFailure, summary.LastFailure
	switch {
	case w.root.Failed():
		if last = w.requested; !visitorsFail {
			first = last
		}
	case visitorsFail:
	case w.reported:
		return now.Sub(w.evidence) < clearAfter
	default: // the watch stays for a while, which limits how often failures cause a request
		w.since, w.percent = time.Time{}, 0
		return w.confirm || now.Sub(w.requested) < maxRootDelay
	}
	w.since, w.evidence = cmp.Or(w.since, first.UTC().Round(time.Second)), now

	if visitorsFail {
		percent := 100 * counts.Failed / counts.Requests
		due := max(percent-w.percent, w.percent-percent) >= percentStep && now.Sub(w.percentAt) >= percentInterval
		if due || !w.reported || w.percent == 0 {
			w.percent, w.percentAt = percent, now
		}
	}
	w.reported = w.reported || last.Sub(w.since) >= reportAfter
	return true
}

// wantsRoot reports whether to request the root again. changed is when the stack last changed.
func (w *watch) wantsRoot(changed, now time.Time) bool {
	if w.requesting || !w.reported && !w.root.Failed() && !w.confirm {
		return false
	}
	delay := min(now.Sub(w.since), now.Sub(changed)) / 10
	return now.Sub(w.requested) >= min(max(delay, 2*checkInterval), maxRootDelay)
}
