package reconciler

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/gitswarm/gitswarm/internal/observation"
	"github.com/gitswarm/gitswarm/swarm"
)

// How long errors may be a warm-up; see warmUp.
const (
	routeWarmUp       = 5 * time.Second
	defaultWarmUp     = 30 * time.Second
	unavailableWarmUp = 2 * time.Minute
)

const (
	minFailing      = 3 * time.Second  // errors must last this long, even after the warm-up
	evidenceTimeout = 30 * time.Second // after the warm-up; then too few failed requests are no longer waited for

	// A service that had expectedRequests before the rollout gets up to visitorWait to receive as many again.
	expectedRequests = 10
	visitorWait      = 5 * time.Second

	suspiciousIncrease = 0.08 // of the error rate
	minFailed          = 4
	minBaselineRate    = 0.03
)

// regression is what is wrong with a service's responses.
type regression struct {
	text     string // empty if the rollout may continue; it has no counts, because it is stored whenever it changes
	evidence string // empty until the errors are certain and have outlasted the warm-up
	warmUp   time.Duration

	predates bool // a root has failed before the change too, and beyond the warm-up; a rollback would not help
}

// compareResponses judges an observation. While old replicas serve too, they are the measure for the roots, and
// the analysis judges the visitors' requests.
func (s *step) compareResponses(sv *service, before swarm.Responses, now observation.Result, mixed bool) regression {
	age, measure, then := now.At.Sub(now.Began), before.Roots, "before the change"
	if mixed {
		measure, then = now.OldRoots, "on the old version"
	}
	answerable := mixed || s.isRelease()
	found := regression{warmUp: s.warmUp(sv, 2*now.Visitors.Unavailable > now.Visitors.Failed)}
	for _, root := range now.Roots {
		earlier, worked := workingRoot(measure, root)
		var evidence string
		switch {
		case !root.Failed():
			continue
		case worked && answerable:
			evidence = fmt.Sprintf("%s, against %d %s", root, earlier.Status, then)
		case answerable && wasSlow(measure, root) && (root.Error == "" || changesPort(sv) && !observation.TimedOut(root)):
			evidence = fmt.Sprintf("%s, against a slow response %s", root, then)
		case root.Atypical || mixed:
			continue
		case s.view.Healthy == nil || answerable && !wasMeasured(measure, root):
			evidence = root.String() + "; if that is intended, set x-gitswarm.rollback_on_errors: false"
		case sv.back:
			continue
		default: // the stack must not look healthy before a node reports it
			allowed := defaultWarmUp
			if s.isRelease() && !observation.TimedOut(root) { // it may be the fix, and still be starting
				allowed = max(allowed, min(s.warmUp(sv, root.Unavailable()), unavailableWarmUp))
			}
			if age >= allowed || !s.isRelease() && s.reportedFailing(sv.name) {
				found.predates = true
			} else {
				found.text = root.String()
			}
			continue
		}
		if found.text = root.String(); age >= s.warmUp(sv, root.Unavailable()) {
			found.evidence = evidence
			return found
		}
	}
	if mixed || !answerable || s.view.Healthy == nil {
		return found
	}
	patient := age < found.warmUp+evidenceTimeout
	if !suspicious(before.Visitors, now.Visitors) {
		if now.Overdue && patient {
			found.text = cmp.Or(found.text, "some take unusually long")
		}
		return found
	}
	outlastsWarmUp := age >= found.warmUp && now.Warm.Failed >= 2 && suspicious(before.Visitors, now.Warm)
	if outlastsWarmUp && significantIncrease(before.Visitors, now.Visitors) {
		found.evidence = fmt.Sprintf("%d of %d requests failed, against %d of %d before the change",
			now.Visitors.Failed, now.Visitors.Requests, before.Visitors.Failed, before.Visitors.Requests)
	}
	// With few visitors, a pause in the errors does not show that a migration has left every page working.
	mayContinue := now.Ongoing || now.Overdue || len(s.migrations()) > 0
	if found.evidence != "" || mayContinue && patient {
		found.text = cmp.Or(found.text, "more of them fail than before")
	}
	return found
}

// workingRoot returns the response among roots that corresponds to root, if it is not an error.
func workingRoot(roots []swarm.RootResponse, root swarm.RootResponse) (swarm.RootResponse, bool) {
	for _, other := range roots {
		if sameRoot(other, root) && !other.Failed() {
			return other, true
		}
	}
	return swarm.RootResponse{}, false
}

// wasSlow reports whether the request that corresponds to root has timed out, as the first one to an idle application
// may. That excuses another timeout, but not an error page or a wrong port.
func wasSlow(roots []swarm.RootResponse, root swarm.RootResponse) bool {
	return slices.ContainsFunc(roots, func(other swarm.RootResponse) bool {
		return sameRoot(other, root) && observation.TimedOut(other)
	})
}

// wasMeasured is false for a route that is new, and for a service that was not running.
func wasMeasured(roots []swarm.RootResponse, root swarm.RootResponse) bool {
	return slices.ContainsFunc(roots, func(other swarm.RootResponse) bool { return sameRoot(other, root) })
}

func sameRoot(a, b swarm.RootResponse) bool { return a.Route == b.Route || a.URL == b.URL }

// cannotReturn returns a service that the rollout has stopped for good and that may not get its data back, or nil.
func (s *situation) cannotReturn() *service {
	at := slices.IndexFunc(s.services, func(sv *service) bool {
		removed := sv.want == nil && sv.from != nil && !sv.ends && sv.from.Schedule.Line == "" // a job has nothing to resume
		if !removed || slices.ContainsFunc(sv.all(), func(st *replica) bool { return st.any((*task).holding) }) {
			return false
		}
		return len(s.view.Record.Joint.Commits) > 0 // another stack may have taken it over
	})
	if at < 0 {
		return nil
	}
	return s.services[at]
}

// warmUp returns for how long a service may respond with errors. An application that is unavailable may still be
// starting, and a new image may be migrating data, which a rollback must not interrupt. While a database does so,
// its clients respond with any error.
func (s *situation) warmUp(sv *service, unavailable bool) time.Duration {
	newImage := func(other *service) bool {
		return other.changed() && !other.back && !other.ends && (other.from == nil || other.from.Task.Manifest != other.to.Task.Manifest)
	}
	newDatabase := func(other *service) bool {
		return newImage(other) && other != sv && mountsVolume(other.to) && len(other.to.Routes) == 0 && other.to.Task.Health == nil
	}
	migrates := unavailable && slices.ContainsFunc(s.services, newImage) || s.view.Healthy != nil && slices.ContainsFunc(s.services, newDatabase)
	// A preview has little data and someone who waits for it, so only a deadline other than the default extends its warm-up.
	patient := s.view.Record.Preview == nil || deadline(sv) != DefaultDeadline
	allowed := defaultWarmUp
	switch starting := unavailable && !changesPort(sv); {
	case !slices.ContainsFunc(s.services, func(other *service) bool { return other.changed() || other.to == nil }):
		return routeWarmUp
	case migrates && patient:
		return deadline(sv)
	case starting, migrates:
		allowed = unavailableWarmUp
	case s.view.Healthy == nil:
		allowed = startupWindow
	}
	return min(max(allowed, sv.policy().Monitor), deadline(sv))
}

// changesPort reports whether the rollout sends requests to a port that nothing has used before.
func changesPort(sv *service) bool {
	if sv.from == nil || sv.back {
		return false
	}
	before := targetPorts(sv.from)
	return slices.ContainsFunc(targetPorts(sv.want), func(port uint16) bool { return !slices.Contains(before, port) })
}

// targetPorts returns the container's ports that routes lead to, or else those that are published.
func targetPorts(def *swarm.Service) (ports []uint16) {
	for _, route := range def.Routes {
		ports = append(ports, route.Port)
	}
	if len(ports) == 0 {
		for _, port := range def.Ports {
			ports = append(ports, port.Target)
		}
	}
	return ports
}

// expectsVisitors reports whether it is worth waiting for requests to URLs other than the root.
func expectsVisitors(sv *service, before swarm.Responses, now observation.Result) bool {
	wait := min(visitorWait, sv.policy().Monitor) - analysisInterval // so that it ends within the monitor period
	return before.Visitors.Requests >= expectedRequests && now.Visitors.Requests < expectedRequests && now.At.Sub(now.CountedFrom) < wait
}

func errorRate(c swarm.ResponseCounts) float64 {
	return float64(c.Failed) / float64(max(1, c.Requests))
}

func suspicious(before, after swarm.ResponseCounts) bool {
	return errorRate(after)-errorRate(before) >= suspiciousIncrease
}

// significantIncrease reports whether a pessimistic estimate of the earlier error rate cannot explain the
// failures. It uses the Chernoff bound of the binomial distribution.
func significantIncrease(before, after swarm.ResponseCounts) bool {
	failed := float64(before.Failed)
	earlier := max(minBaselineRate, (failed+2*math.Sqrt(failed)+1)/float64(before.Requests+4))
	rate := errorRate(after)
	if after.Failed < minFailed || rate <= earlier {
		return false
	}
	divergence := rate * math.Log(rate/earlier)
	if rate < 1 {
		divergence += (1 - rate) * math.Log((1-rate)/(1-earlier))
	}
	return math.Exp(-float64(after.Requests)*divergence) <= significance
}
