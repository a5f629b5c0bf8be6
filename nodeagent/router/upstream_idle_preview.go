package router

import (
	"maps"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/gitswarm/gitswarm/swarm"
)

// An idle preview is scaled to zero and started again by the next request. That request waits in
// the router until the preview is ready. The route's middleware runs first, so unauthenticated
// requests cannot wake a preview.

const (
	previewStartTimeout = 5 * time.Minute  // a preview with no replica after this long has failed
	browserWaitTimeout  = 5 * time.Second  // browsers then get a page that reloads itself
	clientWaitTimeout   = 30 * time.Second // other clients then get a 503 with Retry-After
	maxWaitingRequests  = 100              // concurrent waiting requests per service
)

// activity tracks requests to one service of a preview.
type activity struct {
	lastRequest   atomic.Int64 // last request or idle state change, in Unix nanoseconds
	waiting       atomic.Int32 // number of requests waiting for a replica
	wakeRequested atomic.Bool  // a request for the idle preview has not been reported to the daemon yet
	hasServed     atomic.Bool  // a replica has responded
}

// setIdling updates the pool's idle state and wakes waiting requests.
func (p *pool) setIdling(state swarm.Idling, now time.Time) {
	prev := p.current.Load()
	if prev.idling == state {
		return
	}
	next := *prev
	next.idling, next.changed = state, make(chan struct{})
	if prev.idling == swarm.IsIdle {
		next.wokenAt = now
	}
	p.activity.wakeRequested.Store(false)
	p.activity.lastRequest.Store(now.UnixNano())
	p.current.Store(&next)
	close(prev.changed)
}

// recordRequest records the time of a request if the pool belongs to a preview that can go idle.
func (p *pool) recordRequest(now int64) {
	if p.current.Load().idling != 0 {
		p.activity.lastRequest.Store(now)
	}
}

// recordResponse records that a replica has responded.
func (p *pool) recordResponse() {
	if !p.activity.hasServed.Load() { // all cores share the cache line
		p.activity.hasServed.Store(true)
	}
}

// isIdleOrStarting reports whether the preview is idle or was woken less than previewStartTimeout
// ago.
func (r *replicaSet) isIdleOrStarting(now time.Time) bool {
	return r.idling == swarm.IsIdle || r.idling == swarm.MayIdle && now.Sub(r.wokenAt) < previewStartTimeout
}

// waitForStart wakes an idle preview and waits for its replica set to change. The manager's
// dispatcher performs the wake-up. waitForStart reports whether the caller should try again.
func (x *exchange) waitForStart(set *replicaSet) bool {
	p, timeout := x.route.pool, clientWaitTimeout
	if set.idling == swarm.IsIdle {
		p.activity.wakeRequested.Store(true)
	}
	if x.fromBrowser() {
		timeout = browserWaitTimeout
	}
	remaining := time.Until(x.start.Add(timeout))
	defer p.activity.waiting.Add(-1)
	return p.activity.waiting.Add(1) <= maxWaitingRequests && remaining > 0 && x.waitFor(set.changed, remaining)
}

// fromBrowser reports whether the request looks like a browser navigation, which can be served a
// page that reloads itself.
func (x *exchange) fromBrowser() bool {
	return x.Method == http.MethodGet && x.acceptsHTML()
}

// previewsToWake returns the idle previews that have waiting requests or received a request since
// the last call.
func (s *Server) previewsToWake() []swarm.StackName {
	s.mu.Lock()
	defer s.mu.Unlock()
	found := map[swarm.StackName]bool{}
	for key, p := range s.pools {
		if p.current.Load().idling == swarm.IsIdle && (p.activity.wakeRequested.Swap(false) || p.activity.waiting.Load() > 0) {
			found[key.Service.Stack()] = true
		}
	}
	return slices.Sorted(maps.Keys(found))
}

// idleTimes returns the time since the last request for each preview. It is zero for unknown
// previews and for those with requests in flight.
func (s *Server) idleTimes(previews []swarm.StackName, now time.Time) []time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	lastRequest := map[swarm.StackName]int64{}
	for key, p := range s.pools {
		set, stack := p.current.Load(), key.Service.Stack()
		if set.idling == 0 {
			continue
		}
		lastRequest[stack] = max(lastRequest[stack], p.activity.lastRequest.Load())
		if p.activity.waiting.Load() > 0 || slices.ContainsFunc(set.all, func(r *replica) bool { return r.inFlight.Load() > 0 }) {
			lastRequest[stack] = now.UnixNano()
		}
	}
	idle := make([]time.Duration, len(previews))
	for i, stack := range previews {
		if at, ok := lastRequest[stack]; ok {
			idle[i] = max(0, now.Sub(time.Unix(0, at)))
		}
	}
	return idle
}
